package probe

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/faulty"
)

// keyring is an authority with a key for home/#, and the files of its devices in a folder.
type keyring struct {
	dir       string
	authority *encryption.Authority
}

func newKeyring(t *testing.T) *keyring {
	t.Helper()
	k := &keyring{dir: t.TempDir()}
	var err error
	if k.authority, err = encryption.NewAuthority(filepath.Join(k.dir, "authority")); err != nil {
		t.Fatal(err)
	}
	if err := k.authority.NewKey("home/#", encryption.AES128GCM); err != nil {
		t.Fatal(err)
	}
	return k
}

// grant creates the file of a device, which has its keys if they were delivered.
func (k *keyring) grant(t *testing.T, name string, delivered bool) *encryption.Device {
	t.Helper()
	d, err := encryption.NewDevice(filepath.Join(k.dir, name+".keys"), name, k.authority.PublicKey(), encryption.X25519)
	if err != nil {
		t.Fatal(err)
	}
	if err := k.authority.Grant(name, d.PublicKey(), "home/#"); err != nil {
		t.Fatal(err)
	}
	if delivered {
		messages := k.messages(t)
		if err := d.Update(messages[len(messages)-1].Payload); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func (k *keyring) messages(t *testing.T) []encryption.Message {
	t.Helper()
	all, err := k.authority.Messages()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func dialRaw(t *testing.T, address string) *client.Client {
	t.Helper()
	c, err := client.Dial(t.Context(), address, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func publishRaw(t *testing.T, c *client.Client, topic string, payload []byte, retain bool) {
	t.Helper()
	if _, err := c.Publish(t.Context(), &client.Message{Topic: topic, Payload: payload, QoS: 1, Retain: retain}); err != nil {
		t.Error(err)
	}
}

// TestEncrypted runs each kind with encrypted payloads, and finds the fault of messages that cannot be decrypted.
func TestEncrypted(t *testing.T) {
	t.Parallel()
	k := newKeyring(t)
	k.grant(t, "attic", true)
	to := Check{Publish: "home/probe/{nonce}", Subscribe: "home/probe/#", Keys: k.dir}
	intact := faulty.Lose(true, packet.PINGRESP)
	q0 := new(packet.QoS(0))
	var wg sync.WaitGroup
	defer wg.Wait()
	room := make(chan struct{}, 4)
	for _, x := range []struct {
		name  string
		check Check
		fault faulty.Fault
		want  expectedFault
	}{
		{"roundtrip", Check{Message: `{"secret": 5}`, Assert: []string{"payload.secret == 5"}}, intact, expectedFault{}},
		{"roundtrip with 3.1.1", Check{Version: "3.1.1"}, intact, expectedFault{}},
		{"publish", Check{Kind: "publish"}, intact, expectedFault{}},
		{"retained", Check{Kind: "retained"}, intact, expectedFault{}},
		{"will", Check{Kind: "will"}, intact, expectedFault{}},
		{"session", Check{Kind: "session"}, intact, expectedFault{}},
		{"shared", Check{Kind: "shared"}, intact, expectedFault{}},
		{"qos", Check{Kind: "qos", Cut: true}, intact, expectedFault{}},
		{"a changed byte", Check{}, every(1, altered), expectedFault{FailResponse, Delivery, "the payload was changed", 0}},
		{
			"messages that were changed", Check{Kind: "qos", Count: 10}, every(10, altered),
			expectedFault{FailResponse, Delivery, "1 of 10 messages did not arrive intact, such as: the payload was changed", 0},
		},
		{
			"a replay", Check{Kind: "qos", QoS: q0}, every(50, repeat),
			expectedFault{FailResponse, Delivery, "2 of 100 messages were received more than once at QoS 0", 0},
		},
		{
			"a secret value", Check{Message: `{"secret": 5}`, Assert: []string{"payload.secret > 6"}},
			intact, expectedFault{FailAssertion, Total, "payload.secret > 6: not fulfilled", 0},
		},
	} {
		address := startBroker(t, broker.Options{}) // on a shared broker, the wildcard would match the messages of other cases
		wg.Go(func() {
			room <- struct{}{}
			defer func() { <-room }()
			hangs := Total
			if strings.Contains(x.want.message, "did not arrive") {
				hangs = Delivery
			}
			c := shortTimeout(x.check, hangs)
			c.Publish, c.Subscribe, c.Keys, c.Target = to.Publish, to.Subscribe, to.Keys, faulty.Server(t, address, x.fault)
			p, err := Compile(c, Options{Location: "attic"})
			if err != nil {
				t.Error(err)
				return
			}
			r := p.Run(t.Context(), Occasion{Packets: true})
			if x.want.class == OK {
				if r.Class != OK {
					t.Errorf("%s: got %v in %v: %s; want success", x.name, r.Class, r.Phase, r.Message)
				}
			} else {
				x.want.check(t, x.name, r)
			}
			for _, p := range r.Packets {
				if strings.Contains(p.String(), "secret") {
					t.Errorf("%s: got the packet %s, want no plaintext in it", x.name, p)
				}
			}
			if len(r.Values) > 0 && r.Values["payload.secret"] != 0 {
				t.Errorf("%s: got the values %v, want none from the encrypted payload", x.name, r.Values)
			}
		})
	}
}

// TestEncryptedDevice waits for encrypted messages of a device, which are foreign, repeated or clear.
func TestEncryptedDevice(t *testing.T) {
	t.Parallel()
	address := startBroker(t, broker.Options{})
	k := newKeyring(t)
	other := newKeyring(t)
	heater := k.grant(t, "heater", true)
	stranger := other.grant(t, "heater", true)
	k.grant(t, "probe", false) // it gets its keys from the broker
	c := dialRaw(t, address)
	for _, m := range k.messages(t) {
		publishRaw(t, c, m.Topic, m.Payload, true)
	}
	p := compile(t,
		shortTimeout(Check{Kind: "subscribe", Target: address, Subscribe: "home/kitchen", Keys: filepath.Join(k.dir, "probe.keys")}, Total))
	seal := func(d *encryption.Device, topic string) []byte {
		b, err := d.Seal(topic, []byte("21.5"))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	first := seal(heater, "home/kitchen")
	for _, x := range []struct {
		name    string
		payload []byte
		want    string
	}{
		{"intact", first, ""},
		{"repeated", first, "the payload was received before"},
		{"another topic", seal(heater, "home/bath"), "the payload was published to another topic"},
		{"wrong key", seal(stranger, "home/kitchen"), "this device does not have the key of the payload"},
		{"clear", []byte("21.5"), "the payload is not encrypted, but its topic has a key"},
	} {
		done := make(chan Result)
		go func() { done <- p.Run(t.Context(), Occasion{}) }()
		var r Result
		for ended := false; !ended; { // the device sends until the probe listens
			select {
			case r = <-done:
				ended = true
			case <-time.After(20 * time.Millisecond):
				publishRaw(t, c, "home/kitchen", x.payload, false)
			}
		}
		if r.Message != x.want || (r.Class == OK) != (x.want == "") || (r.Class != OK && r.Hint == "") {
			t.Errorf("%s: got %v: %q (hint %q), want %q, with a hint if the run fails", x.name, r.Class, r.Message, r.Hint, x.want)
		}
	}
}

// TestKeysOfLocations opens the file of the location in a folder, and none for a probe that runs elsewhere.
func TestKeysOfLocations(t *testing.T) {
	k := newKeyring(t)
	k.grant(t, "attic", true)
	for _, x := range []struct {
		o    Options
		c    Check
		want string
	}{
		{Options{Location: "attic"}, Check{Publish: "home/x", Keys: k.dir}, ""},
		{Options{Location: "cellar"}, Check{Publish: "home/x", Keys: k.dir}, "cellar.keys"},
		{Options{Location: "cellar", Elsewhere: true}, Check{Publish: "home/x", Keys: k.dir}, ""},
		{Options{}, Check{Publish: "home/x", Keys: k.dir}, "a folder with a file for each location"},
		{Options{Location: "attic"}, Check{Keys: k.dir}, "has no key for the topic myelin-probe/"},
		{Options{Location: "attic"}, Check{Kind: "connect", Keys: k.dir}, "has no MQTT payloads"},
		{Options{}, Check{KeysPrefix: "a/"}, "requires keys"},
	} {
		x.c.Target = "mqtt://127.0.0.1"
		_, err := Compile(x.c, x.o)
		if (x.want == "" && err != nil) || (x.want != "" && (err == nil || !strings.Contains(err.Error(), x.want))) {
			t.Errorf("%+v: %v, not %q", x, err, x.want)
		}
	}
	if _, err := os.Stat(filepath.Join(k.dir, "cellar.keys")); err == nil {
		t.Error("a file was created")
	}
}
