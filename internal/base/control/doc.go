// Package control connects to a running broker on the same machine, through a Unix socket in the data directory.
// File permissions protect it. Package api defines the requests.
//
// The broker calls Listen, and its clients call Dial. A Register lists the directories of the brokers that run.
package control
