//go:build unix

package released

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/encryption"
)

// TestKeys opens the files of an authority and its devices, and the payloads that they have sealed.
func TestKeys(t *testing.T) { forReleases(t, "keys", writeKeys, checkKeys) }

var algorithms = []string{"AES-128-GCM", "AES-256-GCM", "ChaCha20-Poly1305"}

// readers are devices with each kind of key. The files of both lack the last key, which only a key message has.
var readers = []string{"hybrid", "x25519"}

func writeKeys(s *site) {
	b := s.serve("data", "--durability", "memory").listening()
	online := func(args ...string) { s.run(append(args, "-h", b.address)...) }
	seal := func(topic string) {
		online("pub", "--keys", "writer.keys", "-t", topic, "-m", "sealed for "+topic, "-q", "1", "-r")
	}
	for i, filter := range append(algorithms, "granted-later") {
		s.run("key", "new", filter, "--algorithm", algorithms[i%len(algorithms)])
		for _, device := range append(readers, "writer", "revoked") {
			args := []string{"key", "grant", filter, device}
			if i == 0 {
				args = append(args, "--create", device+".keys")
			}
			if i == 0 && device == "x25519" {
				args = append(args, "--x25519")
			}
			online(args...)
		}
		if filter == "granted-later" {
			online("key", "revoke", "revoked", filter)
			seal(filter)
			break
		}
		seal(filter)
		for _, device := range readers { // it stores the keys that it has so far
			online("sub", "--keys", device+".keys", "-t", filter, "-C", "1")
		}
	}
	c := b.visit("listener").marked().subscribe("+", 1, 0).subscribe("myelin/keys/+", 1, 0)
	s.notes.Payloads = map[string][]byte{}
	for _, m := range c.finish(b.visit("from")) {
		s.notes.Payloads[string(m.Topic())] = m.Payload()
	}
}

func checkKeys(s *site) {
	// Keys are valid from a time on, so the clock must not depend on the machine.
	synctest.Test(s.T, func(t *testing.T) {
		time.Sleep(time.Until(s.notes.Time.Add(24 * time.Hour)))
		s := &site{T: t, dir: s.dir, notes: s.notes}
		for _, name := range readers {
			d := s.device(name)
			for _, topic := range algorithms {
				s.checkOpens(d, topic, s.notes.Payloads[topic], "sealed for "+topic)
			}
			if got := d.Topics(); len(got) != len(algorithms) {
				s.Errorf("%s has keys for %q, want %q", name, got, algorithms)
			}
			s.must(d.Update(s.notes.Payloads[encryption.TopicOf(name)]))
			s.checkOpens(d, "granted-later", s.notes.Payloads["granted-later"], "sealed for granted-later")
		}
		revoked := s.device("revoked")
		s.must(revoked.Update(s.notes.Payloads[encryption.TopicOf("revoked")]))
		if got, err := revoked.Open("granted-later", s.notes.Payloads["granted-later"], true); !errors.Is(err, encryption.ErrNoKey) {
			s.Errorf("the revoked device got %q, %v, want ErrNoKey", got, err)
		}
		checkAuthority(s)
	})
}

// checkAuthority checks that the old authority can give a new key to the old devices, and that they can use both keys.
func checkAuthority(s *site) {
	a, err := encryption.OpenAuthority(s.path("authority.keys"))
	s.must(err)
	s.must(a.NewKey("today", encryption.AES128GCM))
	devices := map[string]*encryption.Device{}
	for _, name := range append(readers, "writer") {
		s.must(a.Grant(name, "", "today"))
		devices[name] = s.device(name)
	}
	messages, err := a.Messages()
	s.must(err)
	for _, m := range messages {
		if d := devices[m.Device]; d != nil {
			s.must(d.Update(m.Payload))
		}
	}
	for _, topic := range append(algorithms, "today") {
		sealed, err := devices["writer"].Seal(topic, []byte("new"))
		s.must(err)
		for _, name := range readers {
			s.checkOpens(devices[name], topic, sealed, "new")
		}
	}
}

func (s *site) device(name string) *encryption.Device {
	s.Helper()
	d, err := encryption.OpenDevice(s.path(name + ".keys"))
	s.must(err)
	return d
}

func (s *site) checkOpens(d *encryption.Device, topic string, sealed []byte, want string) {
	s.Helper()
	if got, err := d.Open(topic, sealed, false); err != nil || string(got) != want || string(sealed) == want {
		s.Errorf("%s opens %x on %s as %q, %v, want %q", d.Name(), sealed, topic, got, err, want)
	}
}
