// Package spell records each device's trouble, and who knows of it. A spell is one unbroken time in which a value
// matches, or a device is missing. It has a start, and later an end with a reason.
//
// Open.Follow begins and ends spells (spell.go). Each receiver has Marks for the spells that it must learn of
// (marks.go), and a notification is made from their Views (view.go). events.go logs the changes, and file.go stores
// spells and marks.
//
// The package has no lock and no clock, and does not know how a notification is worded or sent.
package spell
