// Package route finds out who gets a message. It has the subscriptions of all sessions (Table), a cache of results for
// each loop (Cache), shared subscriptions (Group), and the index of retained messages for new subscriptions (Retained).
// It is generic over the type of sessions and messages. It does no I/O, starts no goroutines, reads no clock, and knows
// nothing about access rules, QoS downgrades or queues.
//
// Start with table.go, which explains subscriptions and shards. node.go and trie.go store the subscribers of each
// filter, slots.go has the hash tables that readers use without a lock, and list.go the subscribers themselves. walk.go
// collects the lists that match a topic name, merge.go combines them, and cache.go caches the result. retained.go,
// sorted.go and cursor.go are for retained messages.
//
// # How readers work without locks
//
// Everything that a reader can reach is either immutable or a single atomic pointer. A writer locks its shard, creates
// the new object, stores one pointer to it, and then increments the table's epoch. A reader loads the epoch first, then
// searches, and caches its result under that epoch. If a writer was faster, the result is discarded at the next use. So
// a reader may see the table as it was when its search began, but it never misses a subscription that existed all the
// time, and a search that begins after a change sees that change.
package route
