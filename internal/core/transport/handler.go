package transport

import (
	"errors"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
)

// Handler implements the protocol that is spoken over the connections of a [Server].
//
// The goroutine that owns a connection makes all calls for that connection, one at a time. Calls for different
// connections run concurrently. No method may block.
type Handler interface {
	// NewLocal returns the handler's own state for one Turn, which is stored in Turn.Local.
	NewLocal() any
	// Open is called before the first data of c is passed to Feed. A WebSocket upgrade is complete by then.
	Open(t *Turn, c *Conn)
	// Feed consumes complete messages from the start of b and returns their size. The rest is kept, and passed again
	// together with the next data. b is only valid during the call. ErrPaused stops the input until Conn.Resume is
	// called, ErrYield until other connections have been served. Any other error ends the connection after the queued
	// output is written.
	Feed(t *Turn, c *Conn, b []byte) (used int, err error)
	// MessageSize returns the size of the outgoing message that head begins with, or 0 if it is no message. head has at
	// least eight bytes, or the whole message. The sizes decide where TLS records and WebSocket frames end, so the
	// Handler must append whole messages. MessageSize may be called from any goroutine.
	MessageSize(head []byte) int
	// Woken is called after Conn.Wake, once for all earlier calls of Wake, and after Conn.NotifyDrained. It is also
	// called while the input is paused. Like an error of Feed, an error other than ErrPaused ends the connection.
	Woken(t *Turn, c *Conn) error
	// Timeout is called when the connect timeout or the keep alive has expired. It may append a last message. The
	// connection ends with the returned error, or with ErrTimeout if that is nil.
	Timeout(t *Turn, c *Conn) error
	// Gone is called once after each Open, when c has ended with err, which is io.EOF if the peer has closed the
	// connection. Queued output is still written, but Append has no effect any more.
	Gone(t *Turn, c *Conn, err error)
	// Flushing is called before the output appended with t is written, and Flushed afterwards, at least once in each
	// turn. They are the place for work that need not be done for each packet.
	Flushing(t *Turn)
	Flushed(t *Turn)
	// Refused is called for a connection that ended before Open: it exceeded a limit, sent an invalid upgrade, sent
	// nothing in time, or was closed by the peer. why is io.EOF if the peer closed it without a TLS handshake or an
	// upgrade, and otherwise a cause.Error. addr is the result of RemoteAddr. Refused may be called from any goroutine.
	Refused(l *Listener, addr string, why error)
}

var (
	// ErrPaused is returned by Feed to stop the input of the connection until Conn.Resume.
	ErrPaused = errors.New("input paused")
	// ErrYield is returned by Feed after much work, so that the loop serves other connections before it continues.
	ErrYield = errors.New("input yields")
	// ErrTimeout ends a connection whose connect timeout or keep alive has expired.
	ErrTimeout = errors.New("timeout")
	// ErrServerClosed ends the connections of a server that is closed.
	ErrServerClosed = newError(cause.SentAway, "server closed")
	// ErrStuck is returned by Server.Close if a call of the Handler or a write does not return in time.
	ErrStuck = errors.New("a loop or connection has not ended in time")
	// ErrTooMany rejects a connection above Access.MaxConns.
	ErrTooMany = newError(cause.ConnectionLimit, "too many connections")
	// ErrInputTooLarge ends a connection whose Handler left more than Options.MaxInput bytes unconsumed.
	ErrInputTooLarge = errors.New("too much unconsumed input")
)
