package encryption

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestRevokedKeysAreNotUsed checks that no device ever seals with a key that a revoked device knows: not when a
// rotation had just begun, and not with a wrong clock.
func TestRevokedKeysAreNotUsed(t *testing.T) {
	for _, rotated := range []bool{false, true} {
		a, all := group(t, "heater", "thief")
		if rotated {
			if err := a.Rotate("home/#", time.Hour); err != nil {
				t.Fatal(err)
			}
			deliver(t, a, all...)
		}
		known := all[1].Keys()
		if err := a.Revoke("thief", ""); err != nil {
			t.Fatal(err)
		}
		deliver(t, a, all[0])
		for _, at := range []time.Time{{}, time.Now(), time.Now().Add(lead / 2), time.Now().Add(2 * lead), time.Now().Add(time.Hour)} {
			k := all[0].current("home/#", at)
			if slices.ContainsFunc(known, func(x Key) bool { return x.ID == k.ID }) {
				t.Errorf("rotated %t: at %s a message has key %d, which the thief knows", rotated, at, k.ID)
			}
		}
		for _, k := range all[0].Keys() {
			if !k.Until.IsZero() && time.Until(k.Until) > grace {
				t.Errorf("rotated %t: the thief can write with key %d until %s", rotated, k.ID, k.Until)
			}
		}
	}
}

// TestRestoredAuthority continues with a copy of the authority's file. Devices accept its keys, and no new device has
// the number of one that the copy does not know.
func TestRestoredAuthority(t *testing.T) { synctest.Test(t, restoredAuthority) }

func restoredAuthority(t *testing.T) {
	a, all := group(t, "heater")
	old, err := os.ReadFile(a.file)
	if err != nil {
		t.Fatal(err)
	}
	grant := func(name string) uint32 {
		t.Helper()
		d, err := NewDevice("", name, a.PublicKey(), X25519)
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Grant(name, d.PublicKey(), "home/#"); err != nil {
			t.Fatal(err)
		}
		deliver(t, a, append(all, d)...)
		return d.Keys()[0].Sender
	}
	lost := grant("lost")
	for range 5 {
		deliver(t, a, all...)
	}
	time.Sleep(time.Second) // the numbers of key messages follow the clock
	if err := os.WriteFile(a.file, old, 0o600); err != nil {
		t.Fatal(err)
	}
	if again := grant("other"); again == lost {
		t.Errorf("two devices are sender %d", again)
	}
	if err := a.Rotate("home/#", time.Hour); err != nil {
		t.Fatal(err)
	}
	deliver(t, a, all...)
	if n := len(all[0].Keys()); n != 2 {
		t.Errorf("the heater has %d keys, not the new one", n)
	}
}

// TestForeignKey finds that a message has the key of another authority, and was not damaged.
func TestForeignKey(t *testing.T) {
	_, ours := group(t, "display")
	_, theirs := group(t, "heater")
	for theirs[0].Keys()[0].ID == ours[0].Keys()[0].ID { // the numbers are random
		_, theirs = group(t, "heater")
	}
	if got, err := ours[0].Open("home/kitchen", seal(t, theirs[0], "home/kitchen", "x"), false); !errors.Is(err, ErrNoKey) || got != nil {
		t.Errorf("%q, %v", got, err)
	}
}

// TestOldKey adds at most Overhead bytes after ten years.
func TestOldKey(t *testing.T) {
	for a := range algorithmNames {
		_, all := group(t, "heater")
		k := &all[0].state.Keys[0]
		k.Algorithm, k.From = a, time.Now().AddDate(-10, 0, 0)
		payload := bytes.Repeat([]byte("x"), 60_000)
		if n := len(seal(t, all[0], "home/kitchen", string(payload))) - len(payload); n > Overhead {
			t.Errorf("%s adds %d bytes", a, n)
		}
	}
}

// TestFiltersInAnyOrder finds the most specific filter, whatever the order of the keys.
func TestFiltersInAnyOrder(t *testing.T) {
	_, all := group(t, "heater")
	key := func(filter string) Key { return Key{Topics: filter} }
	for _, keys := range [][]Key{{key("a/+"), key("+/b"), key("a/b")}, {key("a/b"), key("+/b"), key("a/+")}} {
		all[0].state.Keys = keys
		if f, err := all[0].keyFor("a/b"); f != "a/b" || err != nil {
			t.Errorf("%+v: %q, %v", keys, f, err)
		}
		if _, err := all[0].keyFor("a/c"); err != nil {
			t.Error(err)
		}
		all[0].state.Keys = slices.DeleteFunc(keys, func(k Key) bool { return k.Topics == "a/b" })
		if f, err := all[0].keyFor("a/b"); err == nil {
			t.Errorf("a tie chooses %q", f)
		}
	}
}

// TestOverlap accepts the messages of a device that has missed a rotation until the overlap ends.
func TestOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, all := group(t, "heater", "display")
		if err := a.Rotate("home/#", time.Hour); err != nil {
			t.Fatal(err)
		}
		deliver(t, a, all[1])
		send := func(when string, want error) {
			t.Helper()
			if _, err := all[1].Open("home/kitchen", seal(t, all[0], "home/kitchen", "21"), false); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", when, err, want)
			}
		}
		time.Sleep(59 * time.Minute)
		send("during the overlap", nil)
		time.Sleep(2 * time.Minute)
		send("after the overlap", ErrNoKey)
		deliver(t, a, all[0])
		send("with the new key", nil)
	})
}

// TestOldGrant checks that an old key message does not bring back a key that was replaced.
func TestOldGrant(t *testing.T) {
	a, all := group(t, "heater", "thief")
	old, err := a.Messages()
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Revoke("thief", ""); err != nil {
		t.Fatal(err)
	}
	deliver(t, a, all[0])
	if err := all[0].Update(old[0].Payload); err != nil {
		t.Fatal(err)
	}
	if got, err := all[1].Open("home/kitchen", seal(t, all[0], "home/kitchen", "21"), false); !errors.Is(err, ErrNoKey) {
		t.Errorf("the thief reads %q, %v", got, err)
	}
}

// TestFileFromWindows reads a file that an editor has saved with a byte-order mark and other line endings.
func TestFileFromWindows(t *testing.T) {
	_, all := group(t, "heater")
	text, err := os.ReadFile(all[0].file)
	if err != nil {
		t.Fatal(err)
	}
	text = append([]byte("\uFEFF"), bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))...)
	if err := os.WriteFile(all[0].file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDevice(all[0].file)
	if err != nil {
		t.Fatal(err)
	}
	if got := d.Topics(); !slices.Equal(got, []string{"home/#"}) {
		t.Errorf("got keys for %q, want home/#", got)
	}
}

// TestDamagedAuthorityKey checks that a device whose file has a truncated key of the authority refuses key messages.
func TestDamagedAuthorityKey(t *testing.T) {
	a, all := group(t, "heater")
	messages, err := a.Messages()
	if err != nil {
		t.Fatal(err)
	}
	d := all[0]
	d.state.Authority = d.state.Authority[1:]
	if err := d.Update(messages[0].Payload); err == nil || !strings.Contains(err.Error(), "has 31 bytes") {
		t.Error(err)
	}
}

// No value of Algorithm may make the authority's file unreadable.
func TestNewKeyChecksAlgorithm(t *testing.T) {
	file := t.TempDir() + "/authority"
	a, err := NewAuthority(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := a.NewKey("unknown/#", 2); err == nil {
		t.Error("an unknown algorithm was accepted")
	}
	if err := a.NewKey("default/#", 0); err != nil {
		t.Fatal(err)
	}
	if a, err = OpenAuthority(file); err != nil {
		t.Fatal(err)
	}
	if keys := a.Keys(); len(keys) != 1 || keys[0].Algorithm != AES128GCM {
		t.Errorf("got %v, want one key for AES-128-GCM", keys)
	}
}
