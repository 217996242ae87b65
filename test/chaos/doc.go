// Package chaos tests the client library over faulty connections. A publisher and a subscriber exchange messages while
// connections break at bytes chosen by a seed. The received messages are then compared with the published ones. It uses
// only the library's public API and a broker's address.
//
// Start with Load in load.go, then run.go. actor.go restarts a client, and crashing_store.go is a store that simulates
// a crash.
package chaos
