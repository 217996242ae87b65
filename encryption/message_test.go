package encryption

import (
	"bytes"
	"encoding/hex"
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestVectors holds sealed payloads that docs/reference/encryption.md shows, for other implementations.
func TestVectors(t *testing.T) {
	secret := make([]byte, secretBytes)
	for i := range secret {
		secret[i] = byte(i)
	}
	for _, x := range []struct {
		algorithm Algorithm
		h         header
		sealed    string
	}{
		{AES128GCM, header{key: 7, sender: 3, counter: 1}, vectorAES128},
		{AES256GCM, header{key: 7, sender: 3, counter: 258}, vectorAES256},
		{ChaCha20Poly1305, header{key: 7, sender: willSender + 3, counter: 70000}, vectorChaCha},
	} {
		s, err := newSealer(secret, x.algorithm, x.h)
		if err != nil {
			t.Fatal(err)
		}
		got := s.seal(x.h, "home/kitchen", []byte("21.5"))
		if hex.EncodeToString(got) != x.sealed {
			t.Errorf("%s: sealed payload is %x, want %s", x.algorithm, got, x.sealed)
		}
	}
}

const (
	vectorAES128 = "8340a20448000700000003e788064101546a84f19ab664612d6a087f92363eacfe3230d732"
	vectorAES256 = "8340a20448000700000003e788064201025462ee7f91fde5e60bf9a1c8a25a29e7fbd27aa6d4"
	vectorChaCha = "8340a20448000780000003e788064301117054fa7c0f3d10fe86dcb1f2ebf96d2a090925c9d563"
)

// TestParse reads what append writes, and refuses each payload that was cut or has another encoding.
func TestParse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := header{
			key: rapid.Uint16().Draw(t, "key"), sender: rapid.Uint32().Draw(t, "sender"),
			topic: rapid.Uint16().Draw(t, "topic"), counter: rapid.Uint64Max(maxCounter).Draw(t, "counter"),
		}
		text := bytes.Repeat([]byte{1}, tagBytes+rapid.SampledFrom([]int{0, 7, 8, 239, 240, 65519, 65520, 70000}).Draw(t, "length"))
		b := append(h.append(nil, len(text)), text...)
		if added := len(b) - len(text) + tagBytes; added > Overhead && len(text) < 1<<16 {
			t.Errorf("%d bytes are added to %d", added, len(text)-tagBytes)
		}
		got, ciphertext, err := parse(b)
		if err != nil || got != h || !bytes.Equal(ciphertext, text) {
			t.Fatalf("%x: %+v, %v", b[:40], got, err)
		}
		if _, _, err := parse(b[:rapid.IntRange(0, len(b)-1).Draw(t, "cut")]); err == nil {
			t.Error("a cut payload is accepted")
		}
	})
}

func FuzzParse(f *testing.F) {
	h := header{key: 7, sender: 3, counter: 1}
	f.Add(append(h.append(nil, 20), make([]byte, 20)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, text, err := parse(b); err == nil && !bytes.Equal(append(h.append(nil, len(text)), text...), b) {
			t.Errorf("%x has another encoding", b)
		}
	})
}

// group creates an authority and devices that have a key for home/#.
func group(t *testing.T, names ...string) (*Authority, []*Device) {
	t.Helper()
	dir := t.TempDir()
	a, err := NewAuthority(dir + "/authority")
	if err != nil {
		t.Fatal(err)
	}
	if err := a.NewKey("home/#", AES128GCM); err != nil {
		t.Fatal(err)
	}
	var all []*Device
	for i, name := range names {
		d, err := NewDevice(dir+"/"+name, name, a.PublicKey(), KeyKind(i%2 == 1))
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Grant(name, d.PublicKey(), "home/#"); err != nil {
			t.Fatal(err)
		}
		all = append(all, d)
	}
	deliver(t, a, all...)
	return a, all
}

// deliver brings each device its key message.
func deliver(t *testing.T, a *Authority, to ...*Device) {
	t.Helper()
	messages, err := a.Messages()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range messages {
		for _, d := range to {
			if d.Name() != m.Device {
				continue
			}
			if _, err := d.Open(m.Topic, m.Payload, true); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func seal(t *testing.T, d *Device, topic, text string) []byte {
	t.Helper()
	b, err := d.Seal(topic, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestErrors gives each message that must not be opened its own error.
func TestErrors(t *testing.T) {
	_, all := group(t, "heater", "display", "stranger")
	heater := all[0]
	display := all[1]
	m := seal(t, heater, "home/kitchen", "21.5")
	if bytes.Contains(m, []byte("21.5")) || len(m) > 4+Overhead {
		t.Errorf("sealed payload is %x, want at most %d bytes without the plain text", m, 4+Overhead)
	}
	otherKey := bytes.Clone(m)
	otherKey[6]++ // low byte of the key's number
	for i := range m {
		changed := bytes.Clone(m)
		changed[i] ^= 1
		want := ErrChanged
		switch {
		case i < len(sealedHead):
			want = ErrNotEncrypted
		case i < len(sealedHead)+2:
			want = ErrNoKey
		}
		if got, err := display.Open("home/kitchen", changed, false); !errors.Is(err, want) || got != nil {
			t.Errorf("byte %d was changed: %q, %v", i, got, err)
		}
	}
	for _, x := range []struct {
		name, topic string
		payload     []byte
		want        error
	}{
		{"another topic", "home/bath", m, ErrTopic},
		{"another key", "home/kitchen", otherKey, ErrNoKey},
		{"a topic without a key", "garden", m, ErrNoKey},
		{"a clear payload", "home/kitchen", []byte("21.5"), ErrNotEncrypted},
		{"the message", "home/kitchen", m, nil},
		{"a replay", "home/kitchen", m, ErrReplay},
	} {
		if got, err := display.Open(x.topic, x.payload, false); !errors.Is(err, x.want) ||
			(err != nil && got != nil) || (err == nil && string(got) != "21.5") {
			t.Errorf("%s: %q, %v", x.name, got, err)
		}
	}
	for _, topic := range []string{"garden", "home/kitchen"} { // an empty message removes a retained one
		if got, err := display.Open(topic, nil, false); err != nil || len(got) != 0 || len(seal(t, heater, topic, "")) != 0 {
			t.Errorf("an empty payload on %s: %q, %v", topic, got, err)
		}
	}
}

// TestRetained accepts a retained message again, but not an older one than the last.
func TestRetained(t *testing.T) {
	_, all := group(t, "heater", "display")
	old := seal(t, all[0], "home/kitchen", "20")
	current := seal(t, all[0], "home/kitchen", "21")
	for range 2 {
		if got, err := all[1].Open("home/kitchen", current, true); err != nil || string(got) != "21" {
			t.Errorf("%q, %v", got, err)
		}
	}
	if got, err := all[1].Open("home/kitchen", old, true); !errors.Is(err, ErrReplay) {
		t.Errorf("an older one: %q, %v", got, err)
	}
}

// TestWill opens a will that was sealed before newer messages.
func TestWill(t *testing.T) {
	_, all := group(t, "heater", "display")
	will, err := all[0].SealWill("home/heater/state", []byte("offline"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := all[1].Open("home/heater/state", seal(t, all[0], "home/heater/state", "online"), true); err != nil {
		t.Error(err)
	}
	if got, err := all[1].Open("home/heater/state", will, false); err != nil || string(got) != "offline" {
		t.Errorf("%q, %v", got, err)
	}
}

// TestRevoke takes a device out of the group.
func TestRevoke(t *testing.T) {
	a, all := group(t, "heater", "display", "thief")
	before := seal(t, all[0], "home/kitchen", "20")
	if err := a.Revoke("thief", ""); err != nil {
		t.Fatal(err)
	}
	deliver(t, a, all...)
	after := seal(t, all[0], "home/kitchen", "21")
	if got, err := all[1].Open("home/kitchen", after, false); err != nil || string(got) != "21" {
		t.Errorf("the display: %q, %v", got, err)
	}
	if got, err := all[1].Open("home/kitchen", before, false); err != nil || string(got) != "20" {
		t.Errorf("a message that was on its way: %q, %v", got, err)
	}
	if got, err := all[2].Open("home/kitchen", after, false); !errors.Is(err, ErrNoKey) {
		t.Errorf("the thief: %q, %v", got, err)
	}
	// Neither does it help to keep the old keys.
	old, err := OpenDevice(all[2].file)
	if err != nil {
		t.Fatal(err)
	}
	if len(old.Topics()) != 0 {
		t.Errorf("the thief still has keys for %q", old.Topics())
	}
}

// TestNothingInClear checks that a device without its key does not publish in clear, and trusts no clear message.
func TestNothingInClear(t *testing.T) {
	a, all := group(t, "heater", "display")
	if err := a.Revoke("display", "home/#"); err != nil {
		t.Fatal(err)
	}
	deliver(t, a, all...)
	if got, err := all[1].Seal("home/kitchen", []byte("21.5")); !errors.Is(err, ErrNoKey) || got != nil {
		t.Errorf("after the key was revoked: %q, %v", got, err)
	}
	if got, err := all[1].Open("home/kitchen", []byte("21.5"), false); !errors.Is(err, ErrNotEncrypted) {
		t.Errorf("a clear message: %q, %v", got, err)
	}
	if got, err := all[1].Seal("garden", []byte("5")); err != nil || string(got) != "5" {
		t.Errorf("a topic that never had a key: %q, %v", got, err)
	}
	if err := a.Grant("display", "", "home/#"); err != nil {
		t.Fatal(err)
	}
	deliver(t, a, all...)
	if got := seal(t, all[1], "home/kitchen", "21.5"); bytes.Contains(got, []byte("21.5")) {
		t.Errorf("granted again: %q", got)
	}
	fresh, err := NewDevice("", "new", a.PublicKey(), X25519)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := fresh.Seal("home/kitchen", []byte("21.5")); !errors.Is(err, ErrNoKey) {
		t.Errorf("before its first keys: %q, %v", got, err)
	}
}

// TestNewFile gives a device that lost its file another number as a sender, so that no message has the number of an
// earlier one.
func TestNewFile(t *testing.T) {
	a, all := group(t, "heater")
	before, _, err := parse(seal(t, all[0], "home/kitchen", "x"))
	if err != nil {
		t.Fatal(err)
	}
	fresh, err := NewDevice("", "heater", a.PublicKey(), X25519)
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Grant("heater", fresh.PublicKey(), "home/#"); err != nil {
		t.Fatal(err)
	}
	deliver(t, a, fresh)
	if after, _, err := parse(seal(t, fresh, "home/kitchen", "x")); err != nil || after.sender == before.sender {
		t.Errorf("sender %d, before %d", after.sender, before.sender)
	}
}

// TestWrongClock seals with the last key on a device whose clock begins in 1970.
func TestWrongClock(t *testing.T) {
	a, all := group(t, "heater")
	if err := a.Rotate("home/#", time.Hour); err != nil {
		t.Fatal(err)
	}
	deliver(t, a, all[0])
	first := all[0].state.Keys[0].ID
	second := all[0].state.Keys[1].ID
	for at, want := range map[time.Time]uint16{time.Unix(1000, 0): second, time.Now(): first, time.Now().Add(2 * lead): second} {
		if k := all[0].current("home/#", at); k == nil || k.ID != want {
			t.Errorf("at %s: %+v, not key %d", at, k, want)
		}
	}
}

// TestRotate begins with the new key after a minute.
func TestRotate(t *testing.T) {
	a, all := group(t, "heater", "display")
	if err := a.Rotate("home/#", time.Hour); err != nil {
		t.Fatal(err)
	}
	deliver(t, a, all[0])
	if got, err := all[1].Open("home/kitchen", seal(t, all[0], "home/kitchen", "21"), false); err != nil || string(got) != "21" {
		t.Errorf("before the display has the new key: %q, %v", got, err)
	}
	if k := all[0].Keys(); len(k) != 2 || k[0].Until.IsZero() || !k[1].From.After(time.Now()) || k[0].Secret != nil {
		t.Errorf("got keys %+v, want a replaced key and a future key, without secrets", k)
	}
}

// TestMostSpecificKey uses the key of the narrowest filter, and no other opens the message.
func TestMostSpecificKey(t *testing.T) {
	a, all := group(t, "heater", "display")
	if err := a.NewKey("home/bedroom/+", AES256GCM); err != nil {
		t.Fatal(err)
	}
	if err := a.NewKey("home/+/climate", AES128GCM); err == nil {
		t.Error("a key for topics that two filters would share")
	}
	if err := a.Grant("heater", "", "home/bedroom/+"); err != nil {
		t.Fatal(err)
	}
	wide := seal(t, all[1], "home/bedroom/climate", "21") // the display does not know of the other key yet
	deliver(t, a, all...)
	if got, err := all[0].Open("home/bedroom/climate", wide, false); !errors.Is(err, ErrNoKey) {
		t.Errorf("a member of home/# writes to the bedroom: %q, %v", got, err)
	}
	if got, err := all[1].Open("home/bedroom/climate", seal(t, all[0], "home/bedroom/climate", "21"), false); !errors.Is(err, ErrNoKey) {
		t.Errorf("the display reads the bedroom: %q, %v", got, err)
	}
}

// TestGrants refuses key messages of others, for others, and old ones.
func TestGrants(t *testing.T) {
	a, all := group(t, "heater", "display")
	old, err := a.Messages()
	if err != nil {
		t.Fatal(err)
	}
	deliver(t, a, all...)
	if err := all[0].Update(old[0].Payload); err != nil {
		t.Errorf("an older message is no error: %v", err)
	}
	if err := all[0].Update(old[1].Payload); !errors.Is(err, ErrSigner) {
		t.Errorf("the message of the display: %v", err)
	}
	other, _ := group(t)
	if err := other.Grant("heater", all[0].PublicKey(), "home/#"); err != nil {
		t.Fatal(err)
	}
	foreign, err := other.Messages()
	if err != nil {
		t.Fatal(err)
	}
	if err := all[0].Update(foreign[0].Payload); !errors.Is(err, ErrSigner) {
		t.Errorf("another authority: %v", err)
	}
}

// TestBridge reads messages behind a bridge that puts a prefix in front of topics, and writes some that come back.
func TestBridge(t *testing.T) {
	a, all := group(t, "heater", "display")
	m := seal(t, all[0], "home/kitchen", "21.5")
	if got, err := all[1].Open("site1/home/kitchen", m, false); err == nil {
		t.Errorf("without SetBridge: %q", got)
	}
	all[1].SetBridge("site1/", "")
	if got, err := all[1].Open("site1/home/kitchen", m, false); err != nil || string(got) != "21.5" {
		t.Errorf("%q, %v", got, err)
	}
	back := seal(t, all[1], "site1/home/kitchen", "22")
	if got, err := all[0].Open("home/kitchen", back, false); err != nil || string(got) != "22" {
		t.Errorf("%q, %v", got, err)
	}
	if err := a.Revoke("display", ""); err != nil {
		t.Fatal(err)
	}
	messages, err := a.Messages()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := all[1].Open("site1/"+messages[1].Topic, messages[1].Payload, true); err != nil || len(all[1].Keys()) != 0 {
		t.Errorf("a key message behind the bridge: %v, %d keys", err, len(all[1].Keys()))
	}
}
