package bridge

import (
	"cmp"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// verdict is what a front does with a packet of a bridge.
type verdict int

const (
	pass verdict = iota
	swallow
	hangUp
	refuse311 // answers that it does not know the protocol
	passUnanswered
	nameTheFault // in a DISCONNECT
	nameTheTopic // likewise
)

// front stands before a broker, and gives it the habits of a picky one.
type front struct {
	url  string
	mu   sync.Mutex
	seen []packet.Packet
}

func (s site) front(judge func(packet.Packet) verdict) *front {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	check(s.t, err)
	f := &front{url: "tcp://" + ln.Addr().String()}
	var running sync.WaitGroup
	s.t.Cleanup(func() { ln.Close(); running.Wait() })
	running.Go(func() {
		for {
			near, err := ln.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", strings.TrimPrefix(s.url, "tcp://"))
			if err != nil {
				near.Close()
				continue
			}
			context.AfterFunc(s.t.Context(), func() { near.Close() })
			running.Go(func() { _, _ = io.Copy(near, far); near.Close() })
			running.Go(func() { f.serve(near, far, judge); far.Close() })
		}
	})
	return f
}

func (f *front) serve(near, far net.Conn, judge func(packet.Packet) verdict) {
	for v, read := packet.V5, reader(near, packet.V5, 0); ; {
		all, err := read()
		for _, x := range all {
			if k, ok := x.Packet.(*packet.Connect); ok {
				v, read = k.Version, reader(near, k.Version, 0)
			}
			f.mu.Lock()
			f.seen = append(f.seen, x.Packet)
			what := judge(x.Packet)
			f.mu.Unlock()
			switch what {
			case passUnanswered:
				near.Close()
				_, _ = far.Write(x.Append(nil, v))
				return
			case pass:
				_, _ = far.Write(x.Append(nil, v))
			case refuse311:
				_, _ = near.Write([]byte{0x20, 2, 0, 1})
				return
			case nameTheFault, nameTheTopic:
				d := &packet.Disconnect{Code: packet.TopicNameInvalid}
				if what == nameTheTopic {
					d.Code, d.ReasonString = packet.UnspecifiedError, "cannot publish to "+string(x.Packet.(*packet.Publish).Topic())
				}
				_, _ = near.Write(d.Append(nil, v))
				_, _ = io.Copy(io.Discard, near) // a reset could discard the DISCONNECT
				return
			case hangUp:
				return
			}
		}
		if err != nil {
			return
		}
	}
}

func passAll(packet.Packet) verdict { return pass }

// seen returns the packets of one type that have reached a front.
func seen[P packet.Packet](f *front) (all []P) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range f.seen {
		if p, ok := x.(P); ok {
			all = append(all, p)
		}
	}
	return all
}

func stepOf(k *packet.Connect) step {
	switch {
	case len(k.User) > 0:
		return withProperty
	case k.Version == packet.V5:
		return plain5
	case k.Bridge:
		return withFlag
	}
	return plain311
}

// rules reads filters. One with a different remote filter is written local=remote.
func rules(filters ...string) (all []Rule) {
	for _, f := range filters {
		local, remote, _ := strings.Cut(f, "=")
		all = append(all, Rule{Local: local, Remote: cmp.Or(remote, local)})
	}
	return all
}

// bridge gives the site a bridge, with the defaults of the configuration.
func (s site) bridge(o Settings, url string, change ...func(*Settings)) *opened {
	o.Name = cmp.Or(o.Name, "b")
	o.URLs = []string{url}
	o.KeepAlive = cmp.Or(o.KeepAlive, wait.Patience)
	o.Retain = true
	o.LoopMarks = true
	o.Will = true
	for _, f := range change {
		f(&o)
	}
	check(s.t, o.Check().Err())
	return s.prepare(New(o, s.environment()))
}

func (l *opened) report() forward.Status {
	all := l.set.Statuses()
	return all[slices.IndexFunc(all, func(s forward.Status) bool { return s.Name == l.Name })]
}

func (l *opened) drained() {
	l.site.t.Helper()
	wait.Until(l.site.t, "the queue is empty", func() bool { return l.Status().Queued == 0 })
}

func (l *opened) rejected() (all []forward.Rejected) {
	q, err := l.set.Queue(l.Name)
	check(l.site.t, err)
	all, err = q.Rejected(l.site.t.Context())
	check(l.site.t, err)
	return all
}

func property(m *packet.Message, key string) (values []string) {
	for _, u := range m.User {
		if u.Key == key {
			values = append(values, u.Value)
		}
	}
	return values
}

// longer makes what has waited older than a second.
const longer = 1100 * time.Millisecond
