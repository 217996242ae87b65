package api

import (
	"io"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

// habit is how a client uses its connections. It never sends a DISCONNECT.
type habit struct {
	keepAlive uint16
	sends     string
	awake     time.Duration // until it sends
	closes    bool          // otherwise it falls silent
	pauses    []int         // seconds after each connection
	unstable  bool
}

func TestADeviceThatWakesAtAnyTimeIsNotUnstable(t *testing.T) {
	t.Parallel()
	const publish, ping, malformed = "\x30\x03\x00\x01t", "\xc0\x00", "\x00\x00"
	long := []int{200, 470, 310, 200}
	short := []int{100, 135, 170, 100}
	habits := map[string]habit{
		"it times out":        {keepAlive: 60, sends: publish, pauses: long},
		"it takes over":       {keepAlive: 3600, sends: publish, pauses: long},
		"it closes":           {sends: publish, awake: 10 * time.Second, closes: true, pauses: long},
		"it returns soon":     {keepAlive: 60, sends: publish, pauses: short, unstable: true},
		"it stays":            {keepAlive: 60, sends: publish, awake: 50 * time.Second, pauses: long, unstable: true},
		"it does not publish": {keepAlive: 60, sends: ping, pauses: long, unstable: true},
		"it is thrown out":    {keepAlive: 60, sends: publish + malformed, pauses: long, unstable: true},
		"it begins to flap":   {sends: publish, closes: true, pauses: []int{200, 470, 5, 9, 2, 1}, unstable: true},
	}
	synctest.Test(t, func(t *testing.T) {
		quiet := slog.New(slog.DiscardHandler)
		b, err := broker.New(broker.Options{IO: "goroutine", Loops: 1, NoListeners: true, SysInterval: -1, Logger: quiet})
		if err != nil {
			t.Fatal(err)
		}
		l := simulated.Listen()
		if _, err := b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0", Open: l}); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- b.Serve(t.Context()) }()
		defer func() {
			b.Close()
			<-ended
		}()
		var clients sync.WaitGroup
		for id, h := range habits {
			clients.Go(func() { h.follow(t, l, id) })
		}
		clients.Wait()
		all := describeFindings((&Server{o: Options{Broker: b}}).Findings(t.Context(), "", time.Hour).All)
		for id, h := range habits {
			got := slices.ContainsFunc(all, func(x Trouble) bool { return x.ClientID == id && x.Kind == "unstable" })
			if breaks := len(b.RecentFailures(id)); got != h.unstable || breaks <= judge.FewBreaks {
				t.Errorf("%s: unstable is %v after %d breaks", id, got, breaks)
			}
		}
	})
}

func (h habit) follow(t *testing.T, l *simulated.Listener, id string) {
	connect := packet.Connect{Version: packet.V311, ClientID: id, CleanStart: true, KeepAlive: h.keepAlive}
	for _, seconds := range h.pauses {
		c, err := l.Dial(t.Context(), "", "")
		if err != nil {
			t.Error(err)
			return
		}
		go func() { _, _ = io.Copy(io.Discard, c) }()
		_, _ = c.Write(connect.Append(nil, packet.V311)) // the test counts the connections
		time.Sleep(h.awake + time.Second)
		_, _ = io.WriteString(c, h.sends)
		if h.closes {
			c.Close()
		}
		time.Sleep(time.Duration(seconds) * time.Second)
	}
}
