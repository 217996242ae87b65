// Package storetest tests an engine against the contract of package store. It knows nothing of how an engine stores,
// and does not test crashes. Start with Run.
//
// Async wraps an engine so that its calls complete late and in random order, for the tests of its callers.
package storetest
