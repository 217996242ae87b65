package dial

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
)

// socks is a SOCKS5 proxy that wants a user name and a password, and connects every name to the same address. It
// reports the name that it was asked for.
func socks(t *testing.T, password, to string, asked chan<- string) net.Listener {
	return serve(t, listen(t, "tcp", "127.0.0.1:0"), func(c net.Conn) {
		r := bufio.NewReader(c)
		field := func() string { // a length and as many bytes
			n, _ := r.ReadByte()
			b := make([]byte, n)
			_, _ = io.ReadFull(r, b)
			return string(b)
		}
		_, _ = r.Discard(1)
		if !strings.Contains(field(), "\x02") {
			return
		}
		_, _ = c.Write([]byte{5, 2})
		_, _ = r.Discard(1)
		if field() != "ada" || field() != password {
			_, _ = c.Write([]byte{1, 1})
			return
		}
		_, _ = c.Write([]byte{1, 0})
		_, _ = r.Discard(4)
		name := field()
		port := make([]byte, 2)
		_, _ = io.ReadFull(r, port)
		asked <- fmt.Sprintf("%s:%d", name, int(port[0])<<8|int(port[1]))
		_, _ = c.Write([]byte{5, 0, 0, 1, 127, 0, 0, 1, 0, 1})
		up, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		defer up.Close()
		go func() { _, _ = io.Copy(up, r); _ = up.(*net.TCPConn).CloseWrite() }()
		_, _ = io.Copy(c, up)
	})
}

// TestProxy: the proxy gets the name of the server, and resolves it.
func TestProxy(t *testing.T) {
	server := serve(t, listen(t, "tcp", "127.0.0.1:0"), echo)
	asked := make(chan string, 1)
	proxy := socks(t, "p:w", server.Addr().String(), asked)
	dial, err := Proxy("socks5h://ada:p%3Aw@"+proxy.Addr().String(), new(net.Dialer))
	if err != nil {
		t.Fatal(err)
	}
	to, err := Parse("mqtt://broker.invalid")
	if err != nil {
		t.Fatal(err)
	}
	c, err := to.Dial(t.Context(), Options{Dial: dial})
	if err != nil {
		t.Fatal(err)
	}
	exchange(t, c)
	_ = c.Close()
	if name := <-asked; name != "broker.invalid:1883" {
		t.Errorf("the proxy was asked for %s", name)
	}

	dial, err = Proxy("socks5h://ada:hush@"+proxy.Addr().String(), new(net.Dialer))
	if err != nil {
		t.Fatal(err)
	}
	if c, err := to.Dial(context.Background(), Options{Dial: dial}); err == nil || PhaseOf(err) != TCP {
		t.Errorf("a wrong password: %v, %v", c, err)
	}
	for _, address := range []string{"http://ada:hush@localhost", "socks5h://ada:hush@", "socks5h://ada:hush@[::1", "localhost:1080", ""} {
		if _, err := Proxy(address, new(net.Dialer)); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: %v", address, err)
		}
	}
}
