package bridge

import (
	"net"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestReachTellsABrokerFromAProxyThatLeadsNowhere(t *testing.T) {
	t.Parallel()
	hub := newSite(t, broker.Options{})
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer proxy.Close()
	go func() {
		for conn, err := proxy.Accept(); err == nil; conn, err = proxy.Accept() {
			conn.Close()
		}
	}()
	closed := "unix:///nonexistent/mqtt"
	nowhere := "tcp://" + proxy.Addr().String()
	for _, c := range []struct {
		urls []string
		want int
	}{
		{[]string{closed}, unreached},
		{[]string{closed, nowhere}, connected},
		{[]string{nowhere, hub.url, closed}, answered},
	} {
		got, err := New(Settings{URLs: c.urls}, hub.environment()).Spec().Reach(t.Context())
		if got != c.want || (err == nil) != (got == answered) {
			t.Errorf("%v: got %d steps and %v, want %d", c.urls, got, err, c.want)
		}
	}
	if _, exists := hub.Session("knock"); exists {
		t.Error("the test has logged in")
	}
}

func TestANodeWhoseLoginIsRefusedGetsLessFar(t *testing.T) {
	t.Parallel()
	hub := newSite(t, broker.Options{})
	l := New(Settings{URLs: []string{hub.url}}, hub.environment())
	l.noteLogin(withHint(goodbye{code: packet.BadUserNameOrPassword}))
	if got, err := l.reach(t.Context()); got != connected || err == nil {
		t.Errorf("after a refusal: got %d steps and %v, want %d and an error", got, err, connected)
	}
	l.noteLogin(nil)
	if got, _ := l.reach(t.Context()); got != answered {
		t.Errorf("after a login: got %d steps, want %d", got, answered)
	}
}
