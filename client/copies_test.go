package client_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// once is an Encryption that changes nothing, but rejects replays of live messages.
type once map[string]bool

func (once) Seal(_ string, b []byte) ([]byte, error)     { return b, nil }
func (once) SealWill(_ string, b []byte) ([]byte, error) { return b, nil }

func (seen once) Open(_ string, b []byte, retained bool) ([]byte, error) {
	if seen[string(b)] && !retained {
		return nil, errors.New("replay")
	}
	seen[string(b)] = true
	return b, nil
}

// TestCopies sends copies of messages on a/b, and checks which handlers get them. The handlers are named A, B and so
// on, and their subscriptions have the identifiers 1, 2 and so on.
func TestCopies(t *testing.T) {
	type sent struct {
		payload string
		ids     []uint32
		retain  bool
	}
	to := func(payload string, ids ...uint32) sent { return sent{payload: payload, ids: ids} }
	retained := func(payload string, id uint32) sent { return sent{payload, []uint32{id}, true} }
	all := client.Filter("a/#", 1)
	exact := client.Filter("a/b", 1)
	noLocal := client.Subscription{Filter: "a/b", QoS: 1, NoLocal: true}
	asPublished := client.Subscription{Filter: "a/b", QoS: 1, RetainAsPublished: true}
	type subs = []client.Subscription
	for _, c := range []struct {
		name      string
		encrypted bool
		subs      subs
		sent      []sent
		want      string
	}{
		{"own identifiers", false, subs{all, exact}, []sent{to("x", 1), to("x", 2), to("x", 1), to("x", 2)}, "Ax Bx Ax Bx"},
		{"combined", false, subs{all, exact}, []sent{to("x", 1), to("x", 2, 1)}, "Ax Bx Ax"},
		{"an earlier run's subscription", false, subs{all}, []sent{to("x", 1), to("x", 9), to("x", 1), to("x", 9)}, "Ax Ax"},
		{"its copy comes first", false, subs{all}, []sent{to("x", 1), to("y", 9), to("y", 1)}, "Ax Ay"},
		{"only old identifiers", false, subs{all}, []sent{to("x", 8), to("x", 9), to("x", 8), to("x", 9)}, "Ax Ax"},
		{"an equal message with the new identifier", false, subs{all}, []sent{to("x", 9), to("x", 1)}, "Ax Ax"},
		{"no subscriptions", false, nil, []sent{to("x", 1), to("x", 2), to("y", 1)}, "-x -y"},

		{"first copy serves all", true, subs{all, exact}, []sent{to("x", 1), to("y", 2), to("x", 2), to("y", 1)}, "Ax Bx By Ay"},
		{"combined", true, subs{all, exact}, []sent{to("x", 1, 2)}, "Ax Bx"},
		{"replay", true, subs{all, exact}, []sent{to("x", 1), to("x", 2), to("x", 2)}, "Ax Bx !x"},
		{"QoS 0 ahead of the queue", true, subs{client.Filter("a/#", 0), exact}, []sent{to("y", 1), to("x", 2), to("y", 2)}, "Bx Ax By Ay"},
		{"No Local", true, subs{all, noLocal}, []sent{to("own", 1), to("x", 1), to("x", 2)}, "Aown Ax Bx"},
		{"shared", true, subs{all, client.Filter("$share/g/a/b", 1)}, []sent{to("x", 1), to("y", 1), to("y", 2)}, "Ax Ay By"},
		{"retained for a new subscription", true, subs{all, exact}, []sent{retained("x", 2)}, "Bx"},
		{"as published", true, subs{all, asPublished}, []sent{retained("x", 2), to("x", 1), to("y", 1), retained("y", 2)}, "Bx Ax Ay By"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var got []string
				named := func(name string) client.Handler {
					return func(m *client.Received) { got = append(got, name+string(m.Payload)) }
				}
				o := client.Options{ClientID: "c", SessionExpiry: -1, OnMessage: named("-")}
				if c.encrypted {
					o.Encryption = once{}
					o.OnUndecryptable = func(m *client.Received, _ error) { named("!")(m) }
				}
				_, subscriber, p := connectToFake(t, o, packet.Connack{SessionPresent: true})
				defer subscriber.Close()
				for i, s := range c.subs {
					go func() { _, _ = subscriber.Subscribe(t.Context(), named("AB"[i:i+1]), s) }()
					grantSubscribe(p)
					synctest.Wait()
				}
				for i, x := range c.sent {
					id := uint16(i + 1)
					m := client.Message{Topic: "a/b", Payload: []byte(x.payload), QoS: 1}
					p.sendMessage(m, packet.PublishOpts{ID: id, SubIDs: x.ids, Retain: x.retain})
					if ack := expect[*packet.Ack](p); ack.ID != id {
						t.Fatalf("got %v, want the PUBACK of message %d", ack, id)
					}
				}
				synctest.Wait()
				if want := strings.Fields(c.want); !slices.Equal(got, want) {
					t.Errorf("the handlers got %q, want %q", got, want)
				}
			})
		})
	}
}

// The copies of a resumed session's queue arrive before the program subscribes.
func TestUnclaimedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, p := connectToFake(t, client.Options{ClientID: "c", SessionExpiry: -1}, packet.Connack{SessionPresent: true})
		defer c.Close()
		for id := range uint16(2) {
			p.sendMessage(client.Message{Topic: "a/b", QoS: 1}, packet.PublishOpts{ID: id + 1, SubIDs: []uint32{uint32(id + 1)}})
		}
		synctest.Wait()
		h, got := inbox()
		go func() { _, _ = c.Subscribe(t.Context(), h, client.Filter("a/#", 1)) }()
		grantSubscribe(p)
		expect[*packet.Ack](p)
		expect[*packet.Ack](p)
		next(t, got)
		none(t, got)
	})
}

// The queue of a resumed session arrives before the SUBACKs. The first copy of an encrypted message must reach both
// handlers, because the second would count as a replay if the program restarted between them.
func TestEncryptedCopiesBeforeTheSubacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := client.Options{ClientID: "c", SessionExpiry: -1, Encryption: once{}}
		_, c, p := connectToFake(t, o, packet.Connack{SessionPresent: true})
		defer c.Close()
		var got []string
		for _, filter := range []string{"a/#", "a/b"} {
			h := func(m *client.Received) { got = append(got, filter+" "+string(m.Payload)) }
			go func() { _, _ = c.Subscribe(t.Context(), h, client.Filter(filter, 1)) }()
			expect[*packet.Subscribe](p)
		}
		for _, id := range []uint16{1, 2} {
			m := client.Message{Topic: "a/b", Payload: []byte("x"), QoS: 1}
			p.sendMessage(m, packet.PublishOpts{ID: id, SubIDs: []uint32{uint32(id)}})
			expect[*packet.Ack](p)
			synctest.Wait()
			if want := []string{"a/# x", "a/b x"}; !slices.Equal(got, want) {
				t.Fatalf("after copy %d, the handlers have got %q, want %q", id, got, want)
			}
		}
	})
}
