package client

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/base/uplink"
	"github.com/myelin-mqtt/myelin/internal/core/qos"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Client is an MQTT client with one session on one server. All methods may be called from any goroutine, including
// handlers, unless documented otherwise.
type Client struct {
	//lint:ignore U1000 hidden.Get calls its method.
	hiddenLine

	o        Options
	servers  []dial.Target
	log      *slog.Logger
	alarm    *slog.Logger  // for trouble that no call reports; see Options.Log
	warned   sync.Map      // the texts that warn has logged
	noExpiry sync.Once     // warns of a Message.Expiry without HasExpiry
	start    time.Time     // lastRead and the writer's times are measured from here
	wake     chan struct{} // wakes the writer
	done     chan struct{} // closed when the client is Closed
	ctx      context.Context
	cancel   context.CancelFunc
	writer   sync.WaitGroup
	lastRead atomic.Int64 // when the last read returned, in nanoseconds since start
	paused   atomic.Bool  // the reader is waiting for handlers

	// Owned by the goroutine that connects and reads.
	version         packet.Version // protocol version for the next connection attempt
	connectedBefore bool           // Connect has succeeded

	mu sync.Mutex // guards all fields below; never held during I/O or callbacks

	// Lifecycle.
	state   ConnState
	running bool // Connect was called
	leaving bool // DisconnectWith was called on the current connection
	ended   bool // no further connections
	lingers bool // ended by its connection: messages already received still reach their handlers
	err     error
	session Session
	stats   Stats
	conn    *connection   // nil while disconnected
	gen     uint64        // number of connections so far
	changed chan struct{} // closed by broadcast; nil while no goroutine waits

	// Sending.
	out             []byte                 // encoded packets for the connection
	answers         int                    // acknowledgements in out
	onWritten       []func(Receipt, error) // callbacks of the QoS 0 messages in out
	records         []Record               // to commit before out is written
	recordBatch     uint64                 // number of the newest batch of records
	committedBatch  uint64                 // number of the newest committed batch
	committing      bool                   // a goroutine is in Store.Commit
	spareRecords    []Record               // reused buffer for records
	storeErr        error                  // the error that ended storing
	finished        []completion           // callbacks to run after mu is unlocked
	spareFinished   []completion           // reused buffer for finished
	snd             qos.Sender
	seq             uint64 // sequence number of the next QoS 1 or 2 message
	pending         deque[pending]
	firstPending    uint64 // seq of the first element of pending
	encodedSeq      uint64 // the highest seq that has entered the write buffer
	writtenSeq      uint64 // the highest seq that the writer has taken from there
	clock           *clock.Clock
	sparePublishes  []*packet.Publish // finished messages, for reuse
	queuedQoS0      deque[queuedQoS0]
	queuedQoS0Bytes int
	storeHasSession bool // the Store has recorded the session's client identifier
	suspicion       suspicion
	trial           trial
	familiar        familiar

	// Receiving.
	rcv        qos.Receiver
	toAck      deque[toAck]
	firstToAck uint32               // position of the first element of toAck
	opened     map[uint16]*openQoS2 // QoS 2 messages passed to a handler but not acknowledged
	inbox      []arrival
	unhandled  int  // messages waiting for handlers
	handling   bool // a goroutine is calling handlers
	backlog    backlog
	unclaimed  unclaimed
	progress   progress

	handlerGoroutine string // the goroutine that calls handlers; set only if waitsForHandler
	finishing        bool   // Disconnect leaves further QoS 1 and 2 messages to the session
	closedByHandler  bool   // a handler has called Close or DisconnectWith

	collections []*collection // one for each running call of SubscribeRetained

	// Decrypting.
	replays    ReplayMemory // nil unless the Store is a File and the Encryption is a ReplayMemory
	replayFile io.Closer
	decrypted  map[[sha256.Size]byte]*Received // QoS 1 messages that a handler has not acknowledged, by encrypted payload

	// Subscriptions and pending SUBSCRIBE and UNSUBSCRIBE packets.
	filters   map[string]*subscribed
	tree      topic.Tree[[]*subscribed]
	groups    map[uint32]*group
	routes    routes
	unmatched group // holds Options.OnMessage
	last      lastMessage
	sealed    sealedMessages
	lastSub   uint32
	homes     []serverHome     // see locateSession
	calls     []*call          // in the order of the calls, sent or not
	sent      map[uint16]*call // by packet identifier
	renewal   *time.Timer      // schedules the next retry of refused subscriptions, or is nil
	requests  requests
	reauth    chan packet.Auth // receives AUTH packets for Reauthenticate; nil when none is running, closed with the connection
}

// hiddenLine lets the program's time limits follow an upload.
//
//lint:ignore U1000 Client embeds it, and hidden.Get calls its method.
type hiddenLine = hidden.Field[uplink.Line]

// New validates the options, loads the session from Options.Store if there is one, and returns an Idle client.
func New(o Options) (*Client, error) {
	alarm := cmp.Or(o.Log, slog.Default())
	given := o
	servers, err := o.complete()
	if err != nil {
		return nil, err
	}
	given.warnOfMistakes(alarm, servers)
	c := &Client{
		o: o, servers: servers, log: o.Log, alarm: alarm, start: time.Now(), clock: clock.New(), version: cmp.Or(o.Version, packet.V5),
		wake: make(chan struct{}, 1), done: make(chan struct{}), seq: 1, firstPending: 1,
	}
	c.unmatched.h = o.OnMessage
	c.last.seed = maphash.MakeSeed()
	c.backlog.jam = make(chan struct{})
	c.snd.MaxBytes = windowBytes
	if o.Store != nil {
		if err := c.restore(); err != nil {
			return nil, fmt.Errorf("load the stored session: %w", err)
		}
		if err := c.openReplayFile(); err != nil {
			return nil, fmt.Errorf("load the stored session: %w", err)
		}
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Dial creates a client and connects it to server. If that fails, it tries Options.Servers.
func Dial(ctx context.Context, server string, o Options) (*Client, error) {
	o.Servers = append([]string{server}, o.Servers...)
	c, err := New(o)
	if err != nil {
		return nil, err
	}
	if err := c.Connect(ctx); err != nil {
		return nil, err
	}
	return c, nil
}

// Connect starts the client. It returns after the first successful CONNACK, or with an error when the client gives
// up; see Options.RetryConnect. After an error the client is Closed. Connect can be called only once.
func (c *Client) Connect(ctx context.Context) error {
	c.mu.Lock()
	if c.running || c.ended {
		c.mu.Unlock()
		return errors.New("connect: the client has already been connected or closed")
	}
	c.running = true
	c.writer.Go(c.write)
	c.mu.Unlock()
	first := make(chan error, 1)
	go func() {
		defer c.finish()
		if err := c.run(first); !c.connectedBefore {
			first <- err
		}
	}()
	select {
	case err := <-first:
		if err != nil {
			<-c.done
		}
		return err
	case <-ctx.Done():
		c.end(fmt.Errorf("connect: %w", context.Cause(ctx)))
		<-c.done
		if err := <-first; err != nil { // the cause of the failed attempts says more than the timeout
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
		return fmt.Errorf("connect: %w", context.Cause(ctx))
	}
}

// Close closes the connection without DISCONNECT, so the server publishes the will. Pending calls fail with ErrClosed;
// a Store keeps messages that were not acknowledged.
//
// Close waits for the client's reader and writer. With a Store it also waits up to Options.AckTimeout for the
// running handler, so that a QoS 2 message is not delivered again.
//
// A handler may call Close or Disconnect, unless Options.Inline is set. The call does not wait for that handler, whose
// message stays unacknowledged unless the handler calls Received.Ack first.
func (c *Client) Close() error {
	c.noteCloser()
	c.end(nil)
	c.mu.Lock()
	running := c.running
	c.running = true
	c.mu.Unlock()
	if !running { // no goroutine exists that would complete the shutdown
		c.finish()
	}
	<-c.done
	return nil
}

// end ends the client and discards messages that still wait for handlers. Only the first error is kept.
func (c *Client) end(err error) {
	c.endWith(err, false)
}

// endWith ends the client. If lingers is true, messages already received still reach their handlers.
func (c *Client) endWith(err error, lingers bool) {
	c.mu.Lock()
	c.lingers = lingers
	if !c.ended {
		c.ended = true
		c.err = err
		c.cancel()
		if c.conn != nil {
			c.conn.Close()
		}
	}
	c.broadcast()
	c.mu.Unlock()
}

// Done returns a channel that is closed when the client is Closed. If the client closed because its connection was
// closed, the handlers have by then processed all received messages.
func (c *Client) Done() <-chan struct{} { return c.done }

// Err returns why the client is Closed. It is nil before that, and after Disconnect or Close.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// closedError returns the error for calls on a client that has ended; mu is held.
func (c *Client) closedError() error {
	if c.err != nil {
		return fmt.Errorf("%w: %w", ErrClosed, c.err)
	}
	return ErrClosed
}

// Session describes the last successful connection.
type Session struct {
	// Server is the URL of the server, without user name and password.
	Server   string
	Version  packet.Version
	ClientID string
	// Connack is the packet that accepted the connection.
	Connack packet.Connack
	// TLS is nil without TLS.
	TLS *tls.ConnectionState
	// Local and Remote are the addresses of the network connection.
	Local, Remote net.Addr
}

// Session returns details of the last successful connection. ok is false if there has been none.
func (c *Client) Session() (s Session, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.session, c.gen > 0
}

// State returns the current state.
func (c *Client) State() ConnState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// Stats counts events since New.
type Stats struct {
	Connects              uint64 // successful connections
	Sent, Arrived         uint64 // messages, including resends
	PacketsIn, PacketsOut uint64 // packets of all types, counted after the CONNACK
	BytesIn, BytesOut     uint64
	Acknowledged          uint64 // QoS 1 and 2 messages whose handshake is complete
	Resent                uint64 // PUBLISH packets with DUP
	Duplicates            uint64 // repeated QoS 2 messages, and copies whose handlers get another copy, that were suppressed
	Unwanted              uint64 // messages without a handler that were discarded; see Options.OnMessage
	Undecryptable         uint64 // messages that Options.Encryption refused
	// Dropped counts messages that failed with ErrDropped, ErrExpired, ErrTooLong, ErrUndeliverable or
	// ErrOutcomeUnknown; withdrawn requests; QoS 0 messages lost on disconnection or over the Options.Inbox limit;
	// received messages larger than Options.MaxPacket; and received messages whose handlers had not run when the client
	// or their session ended.
	Dropped uint64
	// Queued, Inflight and Unhandled count the messages currently waiting to be sent, acknowledged and handled.
	Queued, Inflight, Unhandled int
	// Unclaimed is the current number of messages waiting for a call to Subscribe; see Options.OnMessage.
	Unclaimed int
}

// Stats returns the current counts.
func (c *Client) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stats
	s.Queued = c.snd.Queued() + c.queuedQoS0.n
	s.Inflight = c.snd.Live()
	s.Unhandled = c.unhandled
	s.Unclaimed = len(c.unclaimed.messages)
	return s
}

// completion is the result of a message and the callback that receives it.
type completion struct {
	done func(Receipt, error)
	r    Receipt
	err  error
}

// unlock unlocks mu and runs the callbacks that were queued by notify.
func (c *Client) unlock() {
	f := c.finished
	if len(f) == 0 {
		c.mu.Unlock()
		return
	}
	c.finished = c.spareFinished
	c.spareFinished = nil
	c.mu.Unlock()
	for i := range f {
		f[i].done(f[i].r, f[i].err)
	}
	if cap(f) > 64 && len(f) < cap(f)/4 { // too large to keep
		return
	}
	clear(f)
	c.mu.Lock()
	c.spareFinished = f[:0]
	c.mu.Unlock()
}

// notify queues the callback done, to be called by unlock; mu is held.
func (c *Client) notify(done func(Receipt, error), r Receipt, err error) {
	if done != nil {
		c.finished = append(c.finished, completion{done, r, err})
	}
}

// warn logs a failure that may repeat often. The parameter isReported says whether the program also learns of the
// failure through a callback. If not, the failure could go unnoticed, so the first warning with each text is logged
// even when Options.Log is unset.
func (c *Client) warn(isReported bool, text string, attributes ...any) {
	log := c.log
	if !isReported {
		if _, repeated := c.warned.LoadOrStore(text, true); !repeated {
			log = c.alarm
		}
	}
	log.Warn(text, attributes...)
}

// awaitChange unlocks mu until the next broadcast. It returns false if done is closed first.
func (c *Client) awaitChange(done <-chan struct{}) bool {
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	changed := c.changed
	c.unlock()
	defer c.mu.Lock()
	select {
	case <-changed:
		return true
	case <-done:
		return false
	}
}

// broadcast wakes all goroutines blocked in awaitChange. Call it after any state change that they may be waiting for;
// mu is held.
func (c *Client) broadcast() {
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// deque is a queue in a ring buffer. A large buffer is released when the queue becomes empty.
type deque[T any] struct {
	b       []T // its length is 0 or a power of two
	head, n int
}

func (q *deque[T]) at(i int) *T { return &q.b[(q.head+i)&(len(q.b)-1)] }

func (q *deque[T]) push(x T) {
	if q.n == len(q.b) {
		b := make([]T, max(4, 2*len(q.b)))
		k := copy(b, q.b[q.head:])
		copy(b[k:], q.b[:q.head])
		q.b = b
		q.head = 0
	}
	q.n++
	*q.at(q.n - 1) = x
}

func (q *deque[T]) pop() (x T) {
	p := q.at(0)
	x = *p
	var zero T
	*p = zero
	q.head = (q.head + 1) & (len(q.b) - 1)
	q.n--
	if len(q.b) > 4096 {
		q.release()
	}
	return x
}

// release frees the buffer of an empty queue.
func (q *deque[T]) release() {
	if q.n == 0 {
		*q = deque[T]{}
	}
}
