package serve

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// credential is a way in which a device proves its name.
type credential struct {
	method string
	stored bool // a stored user has the name
}

// loss is what a device loses.
type loss int

const (
	losesNothing loss = iota
	losesTopics       // it stays connected, gets no more messages, and has no will
	losesLogin        // it is disconnected and refused; its sessions stay, and its wills are published
	isSuspended       // likewise, but its wills are not published
	isRemoved         // likewise, and its sessions end
)

// ending is a way to end the right of a device.
type ending struct {
	name    string
	loss    loss
	applies func(credential) bool
	end     func(*rightsSite, *device)
}

func endings() []ending {
	always := func(credential) bool { return true }
	stored := func(c credential) bool { return c.stored }
	with := func(methods ...string) func(credential) bool {
		return func(c credential) bool { return slices.Contains(methods, c.method) }
	}
	command := func(name string, v values) func(*rightsSite, *device) {
		return func(s *rightsSite, d *device) {
			v["user"] = d.name
			s.ctl(name, v)
		}
	}
	deny := func(s *rightsSite, d *device) { s.denied = append(s.denied, d.name) }
	return []ending{
		{"mended", losesNothing, always, func(s *rightsSite, d *device) { s.deniedWills = append(s.deniedWills, d.name) }},
		{"denied", losesTopics, always, deny},
		{"role", losesTopics, func(c credential) bool { return c.method != auth.Certificate && (c.stored || !c.inFile()) },
			func(s *rightsSite, d *device) { s.ctl("role-set", values{"role": d.name, "rules": onlyTheEnd}) }},
		{"removed", isRemoved, stored, command("user-remove", values{})},
		{"disabled", isSuspended, stored, command("user-disable", values{})},
		{"both", isRemoved, stored, func(s *rightsSite, d *device) {
			s.ctl("user-disable", values{"user": d.name})
			s.ctl("user-remove", values{"user": d.name})
		}},
		{"blocked", isRemoved, func(c credential) bool { return !c.stored && !c.inFile() }, func(s *rightsSite, d *device) {
			s.ctl("user-add", values{"user": d.name, "method": []string{d.method}})
			s.ctl("user-remove", values{"user": d.name})
		}},
		{"revoked", losesLogin, with(auth.Identity), command("user-password", values{"revoke": true})},
		{"method", losesLogin, func(c credential) bool { return c.stored && c.method != auth.Identity },
			command("user-set", values{"method": []string{}})},
		{"deleted", isRemoved, credential.inFile, func(s *rightsSite, d *device) { s.passwd(auth.Change{User: d.name, Delete: true}) }},
		{"changed", losesLogin, credential.inFile, func(s *rightsSite, d *device) {
			s.passwd(auth.Change{User: d.name, Password: []byte("another"), Hash: auth.SHA512})
		}},
		{"key", losesLogin, with(auth.JWT), func(s *rightsSite, _ *device) { s.write("lost.key", keptKey+" replaced") }},
		{"crl", losesLogin, with(auth.Certificate), func(s *rightsSite, d *device) { s.revoked = append(s.revoked, d.leaf.X509) }},
	}
}

func (c credential) inFile() bool { return c.method == auth.PasswordFile || c.method == auth.SCRAM }

// rightsDevices returns a device for each credential and each way to end it. A sample has each ending once, with the
// credentials in turn.
func rightsDevices() (all []*device) {
	credentials := []credential{
		{auth.Identity, true}, {auth.PasswordFile, false}, {auth.SCRAM, false}, {auth.Certificate, true}, {auth.Certificate, false},
		{auth.JWT, true}, {auth.JWT, false}, {auth.Service, true}, {auth.Service, false},
	}
	for _, e := range endings() {
		for i, c := range credentials {
			if !e.applies(c) {
				continue
			}
			all = append(all, &device{name: fmt.Sprint(c.method, "-", c.stored, "-", e.name), credential: c, ending: e})
			if !need.AllCases() {
				credentials = append(slices.Delete(credentials, i, i+1), c)
				break
			}
		}
	}
	return all
}

// TestEndedRights gives each kind of credential all that it can hold, ends it in each possible way, and checks what is
// left, before and after a restart. All cases share one site, because starting a cluster takes long.
func TestEndedRights(t *testing.T) {
	need.Long(t)
	onBothSites(t, func(t *testing.T, size int) {
		s := newRightsSite(t, size)
		defer s.stop()
		s.devices = rightsDevices()
		s.open()
		s.each(s.holdEverything)
		callers := s.apiCallers()
		s.checkStreams(callers)

		for _, d := range s.devices {
			d.end(s, d)
		}
		s.applyFiles()
		s.deniedWills = nil
		s.applyFiles()
		s.each(s.checkConnection)
		s.each(func(d *device) { s.checkReturn(d, "early") })

		s.stop()
		s.restart()
		s.checkCallers(callers)
		s.each(func(d *device) { s.checkReturn(d, "late") })
		s.each(s.checkSessions)
		s.checkWills()
	})
}

// holdEverything gives a device a connection with a will, an absent session whose will is due when that session ends,
// and two absent sessions with messages in flight and in their queues.
func (s *rightsSite) holdEverything(d *device) {
	will := func(name string, delay uint32) *packet.Will {
		m := packet.Message{Topic: "wills/" + d.name + "/" + name, Payload: []byte("x"), QoS: 1, Retain: true}
		return &packet.Will{Message: m, Delay: delay}
	}
	must(d.mustConnect(s, "away", will("away", 3600)).DisconnectWith(s.ctx, &packet.Disconnect{Code: packet.DisconnectWithWillMessage}))
	for _, name := range []string{"early", "late"} {
		c := d.mustConnect(s, name, nil)
		s.subscribe(c, "to/"+d.name+"/"+name)
		for _, q := range []packet.QoS{1, 2} {
			s.publish("to/"+d.name+"/"+name, q)
			_, err := c.NextMessage(s.ctx)
			must(err)
		}
		must(c.DisconnectWith(s.ctx, &packet.Disconnect{}))
		s.publish("to/"+d.name+"/"+name, 1)
	}
	d.conn = d.mustConnect(s, "here", will("here", 0))
	s.subscribe(d.conn, "to/"+d.name+"/here")
}

// checkConnection checks the connection that a device had when its right ended, and breaks it.
func (s *rightsSite) checkConnection(d *device) {
	defer d.conn.Abort()
	if d.loss >= losesLogin {
		if _, err := d.conn.AwaitClose(s.ctx, "the end of the connection"); err != nil {
			s.t.Errorf("%s: %v", d.name, err)
		}
		return
	}
	for {
		s.publish("to/"+d.name+"/here", 1)
		switch got := s.received(d, d.conn); {
		case got > 0 && d.loss == losesTopics && s.ctx.Err() == nil: // the change may still be on its way
			continue
		case got != map[loss]int{losesNothing: 1}[d.loss]:
			s.t.Errorf("%s: the connection gets %d messages", d.name, got)
		}
		return
	}
}

// checkReturn lets a device return to a session that had three messages.
func (s *rightsSite) checkReturn(d *device, session string) {
	c := d.connect(s, len(s.nodes)-1, session, nil)
	if admitted, want := c != nil, d.loss < losesLogin; admitted != want {
		s.t.Errorf("%s, %s: admitted: %t, want %t", d.name, session, admitted, want)
	}
	if c == nil {
		return
	}
	defer c.Abort()
	if got, want := s.received(d, c), map[loss]int{losesNothing: 3}[d.loss]; got != want {
		s.t.Errorf("%s, %s: got %d messages, want %d", d.name, session, got, want)
	}
}

// checkSessions waits for the end of a removed user's sessions. Other sessions have to stay; it ends the one with the
// delayed will.
func (s *rightsSite) checkSessions(d *device) {
	for _, name := range []string{"away", "early", "late", "here"} {
		exists := s.hasSession(d.name + "." + name)
		for ; exists && d.loss == isRemoved && s.ctx.Err() == nil; exists = s.hasSession(d.name + "." + name) {
			time.Sleep(20 * time.Millisecond)
		}
		if want := d.loss != isRemoved; exists != want {
			s.t.Errorf("%s: the session %s exists: %t, want %t", d.name, name, exists, want)
			return
		}
	}
	if d.loss != isRemoved {
		s.ctl("end-session", values{"client_id": d.name + ".away"})
	}
}

func (s *rightsSite) checkWills() {
	published := strings.Join(s.retained("wills/#"), " ")
	for _, d := range s.devices {
		for _, name := range []string{"here", "away"} {
			got := strings.Contains(published, "wills/"+d.name+"/"+name)
			want := d.loss == losesNothing || d.loss == losesLogin
			if got != want {
				s.t.Errorf("%s: the will of the session %s is published: %t, want %t", d.name, name, got, want)
			}
		}
	}
}
