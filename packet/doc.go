// Package packet encodes and decodes the control packets of MQTT 3.1, 3.1.1 and 5.0, for clients and servers.
//
// It enforces every rule that a single packet can break: reserved bits, lengths, UTF-8, and which properties and reason
// codes a packet may carry. Rules that depend on a session, a clock or the peer (is this topic alias known, is this
// packet identifier in use, may this side send this packet) are up to the caller, and so is the grammar of topic
// filters (see package topic). The package does no I/O, starts no goroutines and imports only the standard library.
//
// [Frame] finds the packet at the start of a buffer, and [Parse] decodes a packet of any type. Every packet is a plain
// struct with the methods Parse, Append and Length, and copies what it needs from the buffer. The exception is
// [Publish], which is built for speed: a view of the buffer that allocates nothing. [Publish.Keep] copies it, and
// [Encoder] encodes it for many receivers. [ParseAck] and [AppendAck] handle the four acknowledgements without
// allocating.
//
// The protocol version is an argument of each method. A struct describes the packet as MQTT 5.0 defines it; fields that
// an older version cannot express are omitted on the wire.
package packet
