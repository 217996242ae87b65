package faulty

import (
	"github.com/myelin-mqtt/myelin/packet"
)

// Edit returns a Fault that changes the packets of one direction. If the function returns nil, the packet is dropped.
func Edit(fromServer bool, change func(w *Wire, p packet.Packet) packet.Packet) Fault {
	return func(w *Wire, server bool, b []byte) [][]byte {
		p, _, err := packet.Parse(b, 0, w.Version)
		if server != fromServer || err != nil {
			return [][]byte{b}
		}
		q := change(w, p)
		if q == nil {
			return nil
		}
		return [][]byte{q.Append(nil, w.Version)}
	}
}

// Lose drops every packet of a type.
func Lose(fromServer bool, t packet.Type) Fault {
	return Edit(fromServer, func(_ *Wire, p packet.Packet) packet.Packet {
		if p.Type() == t {
			return nil
		}
		return p
	})
}

// OnConnect changes the CONNECT that the server receives.
func OnConnect(change func(k *packet.Connect)) Fault {
	return Edit(false, func(_ *Wire, p packet.Packet) packet.Packet {
		if k, ok := p.(*packet.Connect); ok {
			change(k)
		}
		return p
	})
}

// OnConnack changes the CONNACK that the client gets.
func OnConnack(change func(k *packet.Connack)) Fault {
	return Edit(true, func(_ *Wire, p packet.Packet) packet.Packet {
		if k, ok := p.(*packet.Connack); ok {
			change(k)
		}
		return p
	})
}

// OnSubscribe changes the subscriptions that the server receives.
func OnSubscribe(change func(s *packet.Subscribe, f *packet.Subscription)) Fault {
	return Edit(false, func(_ *Wire, p packet.Packet) packet.Packet {
		if s, ok := p.(*packet.Subscribe); ok {
			for i := range s.Filters {
				change(s, &s.Filters[i])
			}
		}
		return p
	})
}

// OnMessage changes the messages that come from the server.
func OnMessage(change func(m *packet.Message)) Fault {
	return Edit(true, func(w *Wire, p packet.Packet) packet.Packet {
		old, ok := p.(*packet.Publish)
		if !ok {
			return p
		}
		m := old.Message()
		change(m)
		q, err := packet.NewPublish(m, 0)
		if err != nil {
			panic(err)
		}
		b := packet.AppendPublish(nil, q, w.Version, packet.PublishOpts{
			QoS:    m.QoS,
			Retain: m.Retain,
			Dup:    old.Dup(),
			ID:     old.ID,
			Expiry: m.Expiry,
		})
		again, _, err := packet.Parse(b, 0, w.Version)
		if err != nil {
			panic(err)
		}
		return again
	})
}

// On changes the bytes of packets of one type.
func On(fromServer bool, t packet.Type, change func(w *Wire, b []byte) [][]byte) Fault {
	return func(w *Wire, server bool, b []byte) [][]byte {
		if server != fromServer || packet.FrameType(b) != t {
			return [][]byte{b}
		}
		return change(w, b)
	}
}

// Flip changes the first byte of packets of one type.
func Flip(fromServer bool, t packet.Type, change func(first byte) byte) Fault {
	return On(fromServer, t, func(_ *Wire, b []byte) [][]byte {
		b[0] = change(b[0])
		return [][]byte{b}
	})
}
