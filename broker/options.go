package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime/debug"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/route"
	sess "github.com/myelin-mqtt/myelin/internal/session"
	"github.com/myelin-mqtt/myelin/internal/store"
	"github.com/myelin-mqtt/myelin/internal/store/disk"
	"github.com/myelin-mqtt/myelin/internal/transport"
)

// Strategy chooses which member of a shared subscription gets a message.
type Strategy uint8

// The strategies of shared subscriptions. All prefer members that are connected.
const (
	// RoundRobin takes the members in turn.
	RoundRobin Strategy = Strategy(route.RoundRobin)
	// Random takes any member.
	Random Strategy = Strategy(route.Random)
	// Sticky always takes the same member for the same publisher, as long as the members do not change.
	Sticky Strategy = Strategy(route.Sticky)
	// LeastInflight takes the member with the fewest messages in flight.
	LeastInflight Strategy = Strategy(route.LeastInflight)
)

// QueuePolicy decides what happens to a message for a session whose queue is full.
type QueuePolicy uint8

// The policies of a full queue.
const (
	// DropOldest drops the oldest message in the queue.
	DropOldest QueuePolicy = QueuePolicy(sess.DropOldest)
	// DropNew drops the new message.
	DropNew QueuePolicy = QueuePolicy(sess.DropNew)
	// Refuse refuses the new message for everyone, and tells its publisher.
	Refuse QueuePolicy = QueuePolicy(sess.Refuse)
)

// Options configure a Broker. The zero value of each field means its default.
//
// The tags of a field say:
//
//	setting:"limits.memory"  the setting of `myelin serve` that fills it
//	default:"64MiB"          the value that replaces 0
//	range:"-1..65535"        the numbers that are allowed; either end may be open; without the tag, 0 or more
//	reload:"restart"         Reload cannot apply a change; "-": Reload does not report it
type Options struct {
	// Listeners are opened by Serve. Default: DefaultListeners, or none if NoListeners is set.
	Listeners   []Listener `reload:"restart"`
	NoListeners bool       `reload:"-"`
	// IO selects the connection layer: "reactor", which only Linux has, or "goroutine". Default: "auto", the reactor
	// where there is one.
	IO string `setting:"io" reload:"restart"`
	// Loops is the number of loops of the reactor. Default: one for each processor.
	Loops int `setting:"loops" reload:"restart"`

	// MaxMemory is how much memory the broker should use, in bytes. At 75 % it refuses new clients with reason code
	// 0x89, and at 90 % it drops QoS 0 messages. It does the same when its loops are far behind. Default: Go's memory
	// limit (GOMEMLIMIT), if there is one. -1: no limit.
	MaxMemory int64 `setting:"limits.memory" range:"-1.."`
	// MaxConnections is the number of clients of all listeners together. Further clients are refused with reason code
	// 0x89. Default: as many as the limit of file descriptors allows.
	MaxConnections int `setting:"limits.max_connections" reload:"restart"`
	// ReservedFiles is how many file descriptors the broker leaves to the rest of the program, in addition to those
	// that are open when New is called. What its store needs is reserved anyway. Default: 32, but at most an eighth of
	// the limit.
	ReservedFiles int `reload:"-"`
	// ConnectTimeout is the time that a client has from the accept until its CONNECT is complete. Default: 10 s.
	ConnectTimeout time.Duration `setting:"limits.connect_timeout" default:"10s" reload:"restart"`
	// MaxConnecting is the number of connections that have not got their CONNACK yet, and MaxConnectingBytes is how
	// much they may have sent. When half of that is in use, clients that the broker waits for have only a fifth of
	// ConnectTimeout. At the limit new connections wait in the system's queue. Default: 10,000, but at most a quarter
	// of the file descriptors, and 64 MiB.
	MaxConnecting      int   `setting:"limits.max_connecting" reload:"restart"`
	MaxConnectingBytes int64 `setting:"limits.max_connecting_bytes" default:"64MiB" reload:"restart"`
	// MaxHandshakes is the number of TLS handshakes at the same time; others wait. Each needs about 50 KB. Default:
	// 1024.
	MaxHandshakes int `setting:"limits.max_handshakes" default:"1024" reload:"restart"`
	// MaxPacketSize is the size of the largest packet that clients may send, in bytes with the fixed header. At most
	// 268,435,460, default: 16 MiB. MQTT 5 clients that send a larger packet are disconnected. From older clients a
	// larger PUBLISH is acknowledged and dropped, because they would send it again forever.
	MaxPacketSize int `setting:"limits.max_packet_size" default:"16MiB" range:"0..268435460"`
	// MaxPayloadSize is the size of the largest payload that clients may publish. Larger messages are acknowledged and
	// dropped; MQTT 5 clients get reason code 0x97. Default: no limit.
	MaxPayloadSize int `setting:"limits.max_payload_size"`
	// MaxPartialBytes is the memory for packets over 64 KiB that have arrived in part, of all clients together. Clients
	// beyond that have to wait; there is always room for one packet. Default: 128 MiB.
	MaxPartialBytes int64 `setting:"limits.max_partial_bytes" default:"128MiB"`
	// MaxConnectSize is the size of the largest packet before a client is authenticated. Default: 128 KiB.
	MaxConnectSize int `setting:"limits.max_connect_packet" default:"128KiB"`
	// MaxKeepAlive is the longest keep alive interval, in seconds. MQTT 5 clients are told if they ask for more. It
	// applies to older clients too, which cannot be told. Default: no limit.
	MaxKeepAlive uint16 `setting:"limits.max_keep_alive"`
	// ReceiveMaximum is how many QoS 1 and 2 messages from an MQTT 5 client may be in flight. Default: 1024.
	ReceiveMaximum uint16 `setting:"limits.receive_maximum" default:"1024"`
	// MaxInflight is how many QoS 1 and 2 messages to a client may be in flight, even if its Receive Maximum allows
	// more. Default: 1024.
	MaxInflight uint16 `setting:"limits.max_inflight" default:"1024"`
	// MaxInflightBytes limits the topics and payloads of these messages together. Default: 4 MiB.
	MaxInflightBytes int `setting:"limits.max_inflight_bytes" default:"4MiB"`
	// TopicAliasMaximum is how many topic aliases a client may use. Default: 64. -1: none.
	TopicAliasMaximum int `setting:"limits.topic_alias_maximum" default:"64" range:"-1..65535"`
	// TopicAliasOutbound is how many topic aliases the broker uses towards a client that allows them. Default: 32. -1:
	// none.
	TopicAliasOutbound int `setting:"limits.topic_alias_outbound" default:"32" range:"-1..65535"`
	// MaxTopicLevels is the number of levels that topic names and filters may have. Default: no limit.
	MaxTopicLevels int `setting:"limits.max_topic_levels"`
	// MaxWillSize is the size of the largest payload of a will, in bytes. Default: limited only by MaxConnectSize.
	MaxWillSize int `setting:"limits.max_will_size"`
	// MaxReconnects slows down clients that keep replacing their own connection, or keep connecting while others wait.
	// Such a client may connect once per second, plus a burst of this size. After that, each connection is delayed by a
	// second. Default: 300. -1: no limit.
	MaxReconnects int `setting:"limits.max_reconnects" default:"300" range:"-1.."`
	// MaxSubscriptions is the number of subscriptions of one session. Default: no limit.
	MaxSubscriptions int `setting:"limits.max_subscriptions"`
	// MaxSessionExpiry is the longest session expiry interval, in seconds. MQTT 5 clients are told if they ask for
	// more. Default: no limit.
	MaxSessionExpiry uint32 `setting:"limits.max_session_expiry"`
	// MaxOutboundBytes is how much may wait to be written to a client. Above that, QoS 0 messages to it are dropped.
	// Default: 4 MiB.
	MaxOutboundBytes int `setting:"limits.max_outbound_bytes" default:"4MiB"`
	// RefuseEmptyClientID refuses clients that want the broker to assign a client identifier.
	RefuseEmptyClientID bool

	// Queue limits the messages that wait for sessions.
	Queue QueueOptions `reload:"restart"`
	// Quotas limit rates, and lower the limits above, for some clients or for all.
	Quotas []Quota
	// Shared chooses the members of shared subscriptions. Default: RoundRobin.
	Shared Strategy
	// Retain limits the retained messages.
	Retain RetainOptions `reload:"restart"`

	// DataDir is the directory for sessions, their queues and retained messages. It is created with mode 0700. Default:
	// they are kept in memory.
	DataDir string `setting:"data" reload:"restart"`
	// Durability is what an acknowledgement promises if there is a DataDir. "fsync", the default: the message is on the
	// disk. "async": it will be on the disk within a second. "memory": DataDir is not used, and nothing survives a
	// restart.
	Durability string `reload:"restart"`

	// MinFreeDisk is the free space, in bytes, below which the disk of DataDir counts as full. Messages that have to be
	// stored are refused then, until there is a quarter more. Default: 64 MiB, but at most an eighth of the disk.
	// Negative: only when a write fails.
	MinFreeDisk int64 `setting:"disk.min_free" range:".." reload:"restart"`

	// SysInterval is how often the $SYS topics are updated. Default: 10 s. Negative: never.
	SysInterval time.Duration `setting:"sys.interval" default:"10s" range:".." reload:"restart"`
	// ShutdownGrace is how long Serve waits for connections to end after its context is done. Default: 10 s.
	ShutdownGrace time.Duration `setting:"shutdown_grace" default:"10s"`
	// ShutdownDisconnect makes Serve send a DISCONNECT with ServerShuttingDown to MQTT 5 clients at its end. By default
	// it only closes their connections, as it does for older clients, because some clients do not reconnect after a
	// DISCONNECT. Those that use libmosquitto before 2.0.15 are among them.
	ShutdownDisconnect bool `setting:"shutdown_disconnect"`
	// ResponseInformation is sent to MQTT 5 clients that ask for it. It is a prefix for response topics.
	ResponseInformation string

	// Authenticator decides who may connect. Default: everyone.
	Authenticator Authenticator `reload:"-"`
	// Authorizer decides who may publish and subscribe to which topics. Default: everything is allowed.
	Authorizer Authorizer `reload:"-"`
	// Events are called when something happens.
	Events Events `reload:"-"`
	// Logger gets a line for each refused connection and packet, and for each reason to drop a client's messages.
	// Default: slog.Default().
	Logger *slog.Logger `reload:"-"`
	// LimitLog keeps misbehaving clients from filling the log: a line that a client causes again and again is written
	// once, and then once an hour with the number of those left out ("left_out").
	LimitLog bool `reload:"-"`
	// dataFS is the file system of DataDir, for tests. Default: the operating system's.
	dataFS disk.FS
	// wallClock replaces the machine's clock in tests.
	wallClock func() time.Time
	// tuneDisk lets tests change how the disk store is opened.
	tuneDisk func(*disk.Options)
	// The rest is derived from the fields above by compileQuotas.
	compiledQuotas []*compiledQuota
	defaultQuota   compiledQuota
	metered        bool
	roles          RoleProvider // nil if no quota has roles
	readFilter     ReadFilter   // the Authorizer, if it is a ReadFilter
	// openCluster is set by NewNode.
	openCluster func(store.Node) (store.Cluster, error)
	// wrapStore lets tests put something between the broker and its store.
	wrapStore func(store.Engine) store.Engine
	// Version is published as $SYS/broker/version. Default: "myelin".
	Version string `reload:"restart"`
}

// QueueOptions limit the messages that wait for sessions.
type QueueOptions struct {
	// MaxMessages and MaxBytes (topics and payloads) are for one session. Default: 10,000 and 32 MiB. -1: no limit.
	MaxMessages int `setting:"queue.max_messages" default:"10000" range:"-1.."`
	MaxBytes    int `setting:"queue.max_bytes" default:"32MiB" range:"-1.."`
	// TotalMessages and TotalBytes are for the queues of all durable sessions together. Default: 10,000,000 messages,
	// and 1 GiB in memory or no limit on disk. -1: no limit. At these limits DropOldest takes from the longest queue,
	// and the other policies prefer the sessions of connected clients.
	TotalMessages int `setting:"queue.total_messages" default:"10000000" range:"-1.."`
	TotalBytes    int `setting:"queue.total_bytes" range:"-1.."`
	// Policy decides what happens to a message for a full queue. Default: DropOldest.
	Policy QueuePolicy
	// QoS0 also queues QoS 0 messages for clients that are not connected, except those from shared subscriptions.
	QoS0 bool `setting:"queue.qos0"`
}

// RetainOptions limit the retained messages.
type RetainOptions struct {
	// Disabled refuses retained messages. MQTT 5 clients are told in the CONNACK.
	Disabled bool
	// MaxMessages and MaxBytes (topics and payloads) are for all together. Further messages are delivered but not
	// retained. Default: no limit.
	MaxMessages int   `setting:"retain.max_messages"`
	MaxBytes    int64 `setting:"retain.max_bytes"`
}

// Defaults of Options.
const (
	DefaultConnectTimeout     = 10 * time.Second
	DefaultMaxPacketSize      = 16 << 20
	DefaultMaxPartialBytes    = 128 << 20
	DefaultMaxConnectSize     = 128 << 10
	DefaultMaxConnectingBytes = 64 << 20
	DefaultMaxHandshakes      = 1024
	DefaultReservedFiles      = 32
	DefaultReceiveMaximum     = 1024
	DefaultMaxInflight        = 1024
	DefaultMaxInflightBytes   = 4 << 20
	DefaultTopicAliasMaximum  = 64
	DefaultTopicAliasOutbound = 32
	DefaultMaxOutboundBytes   = 4 << 20
	DefaultMaxReconnects      = 300
	DefaultQueueMessages      = 10_000
	DefaultQueueBytes         = 32 << 20
	DefaultTotalMessages      = 10_000_000
	DefaultTotalBytes         = 1 << 30 // in memory only; there is no limit on disk
	DefaultSysInterval        = 10 * time.Second
	DefaultShutdownGrace      = 10 * time.Second
	// MaxPacketSize is the size of the largest packet that the protocol allows.
	MaxPacketSize = 268_435_455 + 5
)

// DefaultListeners returns the listeners that are used if Options name none. Both accept connections from this machine
// only.
func DefaultListeners() []Listener {
	return []Listener{{URL: "tcp://localhost:1883"}, {URL: "ws://localhost:8083/mqtt"}}
}

// Validate returns all errors in the options. New and Reload call it; Reload fails for no other reason.
func (o *Options) Validate() error {
	var faults []error
	bad := func(format string, args ...any) { faults = append(faults, fmt.Errorf(format, args...)) }
	switch o.IO {
	case "", "auto", "reactor", "goroutine":
	default:
		bad("IO: %q is not one of auto, reactor, goroutine", o.IO)
	}
	for _, l := range o.Listeners {
		if err := transport.CheckURL(l.URL); err != nil {
			bad("Listeners: %s: %w", l.URL, err)
			continue
		}
		switch secure := strings.HasPrefix(l.URL, "tls:") || strings.HasPrefix(l.URL, "wss:"); {
		case secure && l.TLS == nil:
			bad("Listeners: %s: TLS is missing", l.URL)
		case !secure && (l.TLS != nil || l.Identify != nil):
			bad("Listeners: %s: TLS is for tls and wss", l.URL)
		}
	}
	faults = append(faults, checkRanges("", o)...)
	switch o.Durability {
	case "", "memory":
	case "fsync", "async":
		if o.DataDir == "" {
			bad("Durability: %q needs DataDir", o.Durability)
		}
	default:
		bad("Durability: %q is not one of fsync, async, memory", o.Durability)
	}
	if o.Shared > LeastInflight {
		bad("Shared: there is no strategy %d", o.Shared)
	}
	for i, q := range o.Quotas {
		if q.Over > Disconnect {
			bad("Quotas: %d: there is no OverQuota %d", i, q.Over)
		}
		faults = append(faults, checkRanges(fmt.Sprintf("Quotas: %d: ", i), &q.Bounds)...)
	}
	if o.Queue.Policy > Refuse {
		bad("Queue.Policy: there is no policy %d", o.Queue.Policy)
	}
	return errors.Join(faults...)
}

// setDefaults sets the fields that are zero to their defaults.
func (o *Options) setDefaults() {
	if len(o.Listeners) == 0 && !o.NoListeners {
		o.Listeners = DefaultListeners()
	}
	if limit := debug.SetMemoryLimit(-1); o.MaxMemory == 0 && limit < math.MaxInt64 { // -1 only reads the limit
		o.MaxMemory = limit
	}
	setTaggedDefaults(o)
	def(&o.ReservedFiles, min(DefaultReservedFiles, transport.MaxFiles()/8))
	if o.Durability == "" {
		if o.Durability = "fsync"; o.DataDir == "" {
			o.Durability = "memory"
		}
	}
	if o.Durability == "memory" || o.openCluster != nil { // the queues are in memory
		def(&o.Queue.TotalBytes, DefaultTotalBytes)
	}
	o.MaxConnectSize = min(o.MaxConnectSize, o.MaxPacketSize)
	o.compileQuotas()
	def(&o.Logger, slog.Default())
	def(&o.Version, "myelin")
}

// limits returns the queue limits as the session package has them: 0 is no limit.
func (o *Options) limits() sess.Limits {
	return sess.Limits{
		Messages: max(o.Queue.MaxMessages, 0), Bytes: max(o.Queue.MaxBytes, 0), Policy: sess.Policy(o.Queue.Policy),
		TotalMessages: int64(max(o.Queue.TotalMessages, 0)), TotalBytes: int64(max(o.Queue.TotalBytes, 0)),
	}
}

func def[T comparable](p *T, v T) {
	var zero T
	if *p == zero {
		*p = v
	}
}
