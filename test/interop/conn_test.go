package interop

import (
	"net"
	"sync"
	"time"
)

// gracefulConn is a connection whose Close waits briefly until the broker has closed its side. The broker has then
// handled the DISCONNECT, so the test's next step cannot overtake it. To cut the connection, close the inner one.
type gracefulConn struct {
	net.Conn
	once  sync.Once
	ended chan struct{} // the reader got an error
}

const calmWait = time.Second

func newCalm(c net.Conn) *gracefulConn { return &gracefulConn{Conn: c, ended: make(chan struct{})} }

func (c *gracefulConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.once.Do(func() { close(c.ended) })
	}
	return n, err
}

func (c *gracefulConn) Close() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
	select {
	case <-c.ended:
	case <-time.After(calmWait):
	}
	return c.Conn.Close()
}
