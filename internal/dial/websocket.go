package dial

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
)

// upgrade starts WebSocket on a connection. On failure it closes the connection.
func (t Target) upgrade(ctx context.Context, below net.Conn, o Options) (net.Conn, error) {
	begin := time.Now()
	stop := context.AfterFunc(ctx, func() { _ = below.Close() })
	rest, err := t.requestUpgrade(below, o.Header)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	o.report(WebSocket, begin, remote(below, t), nil, err)
	if err != nil {
		_ = below.Close()
		place := t
		if path, _, ok := strings.Cut(t.Path, "?"); ok {
			place.Path = path + "?..." // the query may contain a secret
		}
		return nil, fail(ctx, WebSocket, place.String(), err)
	}
	return &wsConn{Conn: below, frames: ws.Reader{Server: true}, rest: rest}, nil
}

// maxAnswer is the maximum size of the HTTP response headers.
const maxAnswer = 64 << 10

// requestUpgrade performs the HTTP upgrade and returns any bytes received after the response.
func (t Target) requestUpgrade(conn net.Conn, header http.Header) (rest []byte, err error) {
	// The URL always has the scheme http, because TLS is handled below.
	r, err := http.NewRequest(http.MethodGet, "http"+strings.TrimPrefix(t.String(), t.Scheme), nil)
	if err != nil {
		return nil, err
	}
	var key [16]byte
	_, _ = rand.Read(key[:]) // never fails
	if header != nil {
		r.Header = header.Clone()
	}
	r.Host = cmp.Or(header.Get("Host"), t.hostHeader())
	for name, value := range map[string]string{
		"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
		"Sec-WebSocket-Key": base64.StdEncoding.EncodeToString(key[:]), "Sec-WebSocket-Protocol": ws.Protocol, // [MQTT-6.0.0-3]
	} {
		r.Header.Set(name, value)
	}
	if err := r.Write(conn); err != nil {
		return nil, err
	}
	limit := &io.LimitedReader{R: conn, N: maxAnswer}
	in := bufio.NewReaderSize(limit, 2<<10)
	if _, err := in.Peek(1); err != nil {
		return nil, err
	}
	if head, _ := in.Peek(min(in.Buffered(), 8)); !strings.HasPrefix("HTTP/", string(head[:min(len(head), 5)])) {
		return nil, &notHTTP{head: string(head)}
	}
	a, err := http.ReadResponse(in, r)
	if err != nil {
		if limit.N == 0 {
			err = fmt.Errorf("the response headers exceed %d bytes", maxAnswer)
		}
		return nil, err
	}
	defer a.Body.Close() //nolint:errcheck // it was only read
	if err := checkUpgrade(a, r.Header.Get("Sec-WebSocket-Key")); err != nil {
		return nil, err
	}
	rest, _ = in.Peek(in.Buffered())
	return append([]byte(nil), rest...), nil
}

// checkUpgrade checks the response to the upgrade request.
func checkUpgrade(a *http.Response, key string) error {
	switch {
	case a.StatusCode != http.StatusSwitchingProtocols:
		return statusError(a)
	case a.Header.Get("Sec-WebSocket-Accept") != ws.Accept(key):
		return errors.New("the response to the upgrade has a wrong Sec-WebSocket-Accept header")
	case a.Header.Get("Sec-WebSocket-Protocol") != ws.Protocol: // [MQTT-6.0.0-4]
		return ErrSubprotocol
	case a.Header.Get("Sec-WebSocket-Extensions") != "": // [RFC 6455 4.1]
		return errors.New("the server chose a WebSocket extension that was not offered")
	}
	return nil
}

// hostHeader returns the value of the Host header. It omits the port if it is the scheme's default.
func (t Target) hostHeader() string {
	host, _, _ := strings.Cut(t.Host, "%")
	if _, port := scheme(t.Scheme); port != t.Port {
		return net.JoinHostPort(host, t.Port)
	}
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}

// wsConn is a byte stream over a WebSocket. Frames are decoded in the reader's buffer, so an idle connection uses
// little memory.
type wsConn struct {
	net.Conn // TCP or TLS
	closed   atomic.Bool
	pong     atomic.Pointer[[]byte] // answer to a ping, not sent yet

	in     sync.Mutex // guards the fields below
	frames ws.Reader
	pongs  []byte // answers to the pings of one Read
	rest   []byte // bytes received after the HTTP response
	inErr  error  // final error of Read

	out    sync.Mutex // guards the fields below
	buf    []byte
	outErr error // final error of Write: the last frame may be incomplete
}

const (
	maxFrame     = 64 << 10 // maximum payload of a sent frame; the receiver may buffer a whole frame
	keptBuf      = 4 << 10  // largest buffer kept between writes
	closeTimeout = time.Second
)

// NetConn returns the connection below, as tls.Conn does.
func (c *wsConn) NetConn() net.Conn { return c.Conn }

// Read returns the payload of received messages.
func (c *wsConn) Read(p []byte) (int, error) {
	c.in.Lock()
	defer c.in.Unlock()
	for c.inErr == nil && len(p) > 0 {
		var k int
		var err error
		if len(c.rest) > 0 {
			k = copy(p, c.rest)
			c.rest = c.rest[k:]
		} else {
			c.rest = nil
			k, err = c.Conn.Read(p)
		}
		n, bad := c.frames.Open(p[:k], &c.pongs)
		if len(c.pongs) > 0 {
			pongs := c.pongs
			c.pongs = nil
			c.pong.Store(&pongs)
			c.sendPong()
		}
		switch {
		case bad != nil:
			c.inErr = c.refuse(bad)
		case c.closed.Load():
			c.inErr = net.ErrClosed
		case err == io.EOF && c.frames.Within():
			c.inErr = io.ErrUnexpectedEOF
		case err != nil && !isTimeout(err):
			c.inErr = err
		}
		if n > 0 {
			return n, nil
		}
		if err != nil && c.inErr == nil {
			return 0, err // a timeout: the caller may continue to read
		}
	}
	return 0, c.inErr
}

// refuse closes the WebSocket after an error or a close frame, and returns the error for the reader.
func (c *wsConn) refuse(err error) error {
	if e, ok := errors.AsType[*ws.Error](err); ok {
		_ = c.shut(e.Code)
		return fmt.Errorf("read: %w", err)
	}
	e, ok := errors.AsType[*ws.CloseError](err)
	switch {
	case !ok:
		return err
	case e.Code == ws.StatusNormal, e.Code == ws.StatusGoingAway, e.Code == ws.StatusNoCode:
		return io.EOF
	}
	return fmt.Errorf("read: the server closed the WebSocket with code %d %q", e.Code, e.Reason)
}

// sendPong sends the pending pong. If a Write is in progress, that Write sends it afterwards.
func (c *wsConn) sendPong() {
	for c.pong.Load() != nil {
		if !c.out.TryLock() {
			return
		}
		if p := c.pong.Swap(nil); p != nil && c.outErr == nil {
			_, c.outErr = c.Conn.Write(*p)
		}
		c.out.Unlock()
	}
}

// Write sends p as one binary message. [MQTT-6.0.0-1]
func (c *wsConn) Write(p []byte) (int, error) {
	c.out.Lock()
	if c.outErr == nil {
		c.outErr = c.send(p)
	}
	err := c.outErr
	c.out.Unlock()
	c.sendPong()
	switch {
	case c.closed.Load():
		return 0, net.ErrClosed
	case err != nil:
		return 0, err
	}
	return len(p), nil
}

func (c *wsConn) send(p []byte) error {
	for first := true; len(p) > 0; first = false {
		part := p[:min(len(p), maxFrame)]
		p = p[len(part):]
		kind := byte(ws.More)
		switch {
		case first && len(p) == 0:
			kind = ws.Binary
		case first:
			kind = ws.Begin
		case len(p) == 0:
			kind = ws.End
		}
		if need := len(part) + 14; need > cap(c.buf) || (cap(c.buf) > keptBuf && need <= keptBuf) {
			c.buf = make([]byte, 0, 1<<bits.Len(uint(need-1)))
		}
		c.buf = ws.AppendMasked(c.buf[:0], kind, part)
		if _, err := c.Conn.Write(c.buf); err != nil {
			return err
		}
	}
	return nil
}

// Close sends a close frame and closes the connection without waiting for an answer. It interrupts Read and Write.
func (c *wsConn) Close() error { return c.shut(ws.StatusNormal) }

func (c *wsConn) shut(code uint16) error {
	if c.closed.Swap(true) {
		return net.ErrClosed
	}
	if c.out.TryLock() { // otherwise an unfinished message is being written
		if c.outErr == nil && c.SetWriteDeadline(time.Now().Add(closeTimeout)) == nil {
			_, c.outErr = c.Conn.Write(ws.AppendMaskedClose(nil, code))
		}
		c.out.Unlock()
	}
	return c.Conn.Close()
}
