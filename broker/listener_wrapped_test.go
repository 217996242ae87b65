package broker_test

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/simulated"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// meteredListener counts the bytes that are written to its connections. It and its connections have all methods of a
// socket, and its Accept fails with an error of its own.
type meteredListener struct {
	*net.TCPListener
	written atomic.Int64
}

func (l *meteredListener) Accept() (net.Conn, error) {
	c, err := l.AcceptTCP()
	if err != nil {
		return nil, errors.New("closed")
	}
	return meteredConn{c, &l.written}, nil
}

type meteredConn struct {
	*net.TCPConn
	written *atomic.Int64
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.written.Add(int64(len(b)))
	return c.TCPConn.Write(b)
}

func TestListenTakesAnyListener(t *testing.T) {
	t.Parallel()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	socket := func() *net.TCPListener {
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		must(l, err)
		return l
	}
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	secure := tls.NewListener(socket(), &tls.Config{Certificates: web.TLS.Certificates})
	metered := &meteredListener{TCPListener: socket()}
	pipes := simulated.Listen()
	b, url := inprocess.Start(t, broker.Options{}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	for _, l := range []net.Listener{secure, metered, pipes} {
		must(b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0", Open: l}))
	}
	var clients []*client.Client
	got := make(chan []byte, 16)
	for server, o := range map[string]client.Options{
		url:                                {},
		"tcp://" + metered.Addr().String(): {},
		"tls://" + secure.Addr().String():  {TLS: web.Client().Transport.(*http.Transport).TLSClientConfig},
		"tcp://127.0.0.1":                  {Dial: pipes.Dial},
	} {
		o.NoReconnect = true
		c, err := client.Dial(t.Context(), server, o)
		must(c, err)
		defer c.Close()
		must(c.Subscribe(t.Context(), func(m *client.Received) { got <- m.Payload }, client.Filter("a", 1)))
		clients = append(clients, c)
	}
	payload := bytes.Repeat([]byte("0123456789"), 20_000)
	for _, c := range clients {
		must(c.Publish(t.Context(), &client.Message{Topic: "a", QoS: 1, Payload: payload}))
		for range clients {
			if !bytes.Equal(wait.Receive(t, "a message", got), payload) {
				t.Error("the payload has changed")
			}
		}
	}
	if n := int(metered.written.Load()); n < len(clients)*len(payload) {
		t.Errorf("the wrapper has seen %d bytes, want at least %d", n, len(clients)*len(payload))
	}
	b.Close()
	for _, c := range clients {
		wait.Until(t, "the end of the connection", func() bool { return c.State() == client.Closed })
	}
}
