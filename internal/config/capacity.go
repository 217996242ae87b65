package config

import "time"

// ClientLimits are the limits for a single client.
type ClientLimits struct {
	// Largest packet from a client. MQTT 5 clients learn it, and are disconnected if they exceed it. A larger message
	// from an older client is acknowledged and dropped, because the client would send it again forever.
	MaxPacketSize Size `key:"max_packet_size" default:"16MiB" range:"16..268435455"`
	// Longest keep alive, in whole seconds. MQTT 5 clients that ask for more, or for none, are told to use it; it is
	// enforced for older clients. 0: as the client asks.
	MaxKeepAlive time.Duration `key:"max_keep_alive,seconds" range:"0..18h12m15s"`
	// Unacknowledged QoS 1 and 2 messages from a client to the broker. MQTT 5 clients learn it and must keep to it.
	ReceiveMaximum int `key:"receive_maximum" default:"1024" range:"1..65535"`
	// Unacknowledged QoS 1 and 2 messages from the broker to a client. The client's own receive maximum can be lower.
	MaxInflight int `key:"max_inflight" default:"1024" range:"1..65535"`
	// Bytes of those messages. One message may always be in flight, whatever its size.
	MaxInflightBytes Size `key:"max_inflight_bytes" default:"4MiB" range:"1KiB..1024GiB"`
	// Topic aliases that an MQTT 5 client may set. 0: none.
	TopicAliasMaximum int `key:"topic_alias_maximum" default:"64" range:"0..65535"`
	// Levels of a topic name or topic filter. 0: no limit.
	MaxTopicLevels int `key:"max_topic_levels" range:"0..65536"`
	// Largest payload of a will. Clients with a larger one are refused (MQTT 5: reason code 0x95). 0: no limit except
	// that of the CONNECT.
	MaxWillSize Size `key:"max_will_size" range:"0..268435455"`
	// Subscriptions of a client. 0: no limit.
	MaxSubscriptions int `key:"max_subscriptions" range:"0..1073741824"`
	// Longest time, in whole seconds, for which the session of an absent client is kept. 0: as the client asks.
	MaxSessionExpiry time.Duration `key:"max_session_expiry,seconds" range:"0..1193046h28m14s"`
}

// Limits are the limits for a single client and for all clients together.
type Limits struct {
	ClientLimits
	// Memory for the whole program. When three quarters are used, new clients are refused (MQTT 5: reason code 0x89);
	// from nine tenths on, QoS 0 messages are dropped, too. The garbage collector works harder to stay below it. 0:
	// `GOMEMLIMIT`, else nine tenths of what the control group of the container or unit allows, else no limit.
	Memory Size `key:"memory" range:"0..1048576GiB"`
	// Number of clients on all listeners. Further ones are refused (MQTT 5: reason code 0x89). 0, or a number that is
	// too high: as many as file descriptors allow.
	MaxConnections int `key:"max_connections,restart" range:"0..1073741824"`
	// Time until a new connection must have sent its complete CONNECT.
	ConnectTimeout time.Duration `key:"connect_timeout,restart" default:"10s" range:"10ms..1h"`
	// Connections without a CONNACK on all listeners. When half of them are used, silent ones have only a fifth of
	// `connect_timeout`. At the limit, new ones wait. 0: 10000, but at most a quarter of the file descriptors.
	MaxConnecting int `key:"max_connecting,restart" range:"0..1073741824"`
	// Memory for the data of such connections. One that needs more than is left is closed.
	MaxConnectingBytes Size `key:"max_connecting_bytes,restart" default:"64MiB" range:"64KiB..1024GiB"`
	// Simultaneous TLS handshakes, about 50 KB each. Others wait.
	MaxHandshakes int `key:"max_handshakes,restart" default:"1024" range:"1..1048576"`
	// Largest payload of a message from a client. A message with a larger one is acknowledged (MQTT 5: reason code
	// 0x97) and dropped. 0: no limit except that of the packet.
	MaxPayloadSize Size `key:"max_payload_size" range:"0..268435455"`
	// Memory for incomplete packets over 64 KiB from all clients. Others wait; one always has room.
	MaxPartialBytes Size `key:"max_partial_bytes" default:"128MiB" range:"64KiB..1024GiB"`
	// Largest packet from a client that has no CONNACK yet. `max_packet_size` also applies.
	MaxConnectPacket Size `key:"max_connect_packet" default:"128KiB" range:"16..268435455"`
	// Topic aliases that the broker sets for an MQTT 5 client that allows them. 0: none.
	TopicAliasOutbound int `key:"topic_alias_outbound" default:"32" range:"0..65535"`
	// A client identifier may connect once per second, plus a burst of this size. After that, each connection is
	// delayed by a second. At twice the number they are refused (MQTT 5: reason code 0x9F). A connection counts only if
	// it replaces another one, as when two devices share an identifier, or if it arrives while clients wait to connect.
	// 0: no limit.
	MaxReconnects int `key:"max_reconnects" default:"300" range:"0..1073741824"`
	// Bytes that wait for the socket of a connection. Above it QoS 0 messages are dropped and counted; QoS 1 and 2
	// messages wait in the queue.
	MaxOutboundBytes Size `key:"max_outbound_bytes" default:"4MiB" range:"1KiB..1024GiB"`
}

// Rates count PUBLISH packets, and bytes of all packets. In the documentation, $whose is replaced by the tag `whose` of
// the enclosing field.
type Rates struct {
	// Messages per second from $whose. A second's worth may arrive in one burst. 0: no limit.
	MessagesIn int `key:"messages_in" range:"0..1099511627776"`
	// Bytes per second from $whose, in the same way.
	BytesIn Size `key:"bytes_in" range:"0..1024GiB"`
	// Messages per second to $whose. Others wait in the client's queue; those of QoS 0 are dropped.
	MessagesOut int `key:"messages_out" range:"0..1099511627776"`
	// Bytes of messages per second to $whose, in the same way.
	BytesOut Size `key:"bytes_out" range:"0..1024GiB"`
}

// Quotas are the rates and limits for a group of clients.
type Quotas struct {
	Client   Rates `prefix:"client_" whose:"a client"`
	User     Rates `prefix:"user_" whose:"all clients of one user name together"`
	Listener Rates `prefix:"listener_" whose:"all clients of one listener together"`
	// What happens to a client that sends more than its quota: `slow`: the broker reads more slowly from it; `refuse`:
	// its messages are refused (MQTT 5: reason code 0x97; older clients are slowed); `disconnect`: it is disconnected
	// (0x96). Listeners can have their own section `quotas`, and so can users and roles, by name below `users` and
	// `roles`, see docs/limits.md.
	Over string `key:"over" default:"slow" words:"slow refuse disconnect"`
	// ClientLimits lower the values in section limits. 0 leaves a value unchanged.
	ClientLimits `lower:"limits"`
}

// UserQuotas are the quotas of one user or role on one listener. If Listener is empty, they apply on all other
// listeners.
type UserQuotas struct {
	User, Role, Listener string
	Quotas
}

// Queue limits the messages that wait for absent or slow clients.
type Queue struct {
	// Messages that wait for a client that is absent or too slow. 0: no limit.
	MaxMessages int `key:"max_messages,restart" default:"10000" range:"0..1073741824"`
	// Bytes of the messages that wait for a client, topics and payloads together. 0: no limit.
	MaxBytes Size `key:"max_bytes,restart" default:"32MiB" range:"0..1024GiB"`
	// Messages that wait for all durable sessions. At the limit `drop_oldest` takes from the longest queue; the other
	// policies spare connected clients. Messages in memory for slow clients without a durable session have a limit of
	// their own, equally high; there each slow client loses its own messages. 0: no limit.
	TotalMessages int `key:"total_messages,restart" default:"10000000" range:"0..1099511627776"`
	// Bytes of those messages, topics and payloads together. On disk the free space also limits them. 0: no limit on
	// disk, 1GiB in memory.
	TotalBytes Size `key:"total_bytes,restart" range:"0..1048576GiB"`
	// What a full queue does: drop its oldest message, drop the new one, or refuse the publisher (MQTT 5: reason code
	// 0x97).
	Policy string `key:"policy,restart" default:"drop_oldest" words:"drop_oldest drop_new refuse"`
	// Whether QoS 0 messages also wait for absent clients.
	QoS0 bool `key:"qos0,restart"`
}

// Shared says how a shared subscription chooses a member.
type Shared struct {
	// Which member of a shared subscription gets a message: `round_robin`: the next one; `random`: any; `sticky`:
	// always the same one for a publisher; `least_inflight`: the one with the fewest messages in flight.
	Strategy string `key:"strategy" default:"round_robin" words:"round_robin random sticky least_inflight"`
}

// Retain bounds the retained messages.
type Retain struct {
	// Whether messages can be retained. `false`: MQTT 5 clients that send one are disconnected (reason code 0x9A);
	// messages of older clients are delivered and not retained.
	Enabled bool `key:"enabled,restart" default:"true"`
	// Number of retained messages. Further ones are delivered and not retained. 0: no limit.
	MaxMessages int `key:"max_messages,restart" range:"0..1073741824"`
	// Bytes of the retained messages, topics and payloads together. 0: no limit.
	MaxBytes Size `key:"max_bytes,restart" range:"0..1024GiB"`
}

// Sys says how often the $SYS topics are published.
type Sys struct {
	// How often the topics under $SYS/broker/ are updated, in whole seconds. 0: they do not exist.
	Interval time.Duration `key:"interval,restart,seconds" default:"10s" range:"0..24h"`
}

// Disk says when the disk of the data directory counts as full.
type Disk struct {
	// Free space on the disk of `data` below which it counts as full. QoS 1 and 2 messages that must be stored are then
	// refused (MQTT 5: reason code 0x97), until there is a quarter more. 0: 64 MiB, but at most an eighth of the disk.
	// A node of a cluster stops instead, and there 0 is 256 MiB.
	MinFree Size `key:"min_free,restart" range:"0..1048576GiB"`
}
