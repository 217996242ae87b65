package encryption

import (
	"cmp"
	"encoding/hex"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

// TestDocumentedKeys opens the key message of docs/reference/encryption.md with the key file that is shown there.
func TestDocumentedKeys(t *testing.T) {
	document, err := os.ReadFile("../docs/reference/encryption.md")
	if err != nil {
		t.Fatal(err)
	}
	block := func(language string) string {
		_, text, _ := strings.Cut(string(document), "```"+language+"\n")
		text, _, _ = strings.Cut(text, "```")
		return text
	}
	file := t.TempDir() + "/heater"
	if err := os.WriteFile(file, []byte(block("json")), 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDevice(file)
	if err != nil {
		t.Fatal(err)
	}
	message, err := hex.DecodeString(strings.ReplaceAll(block("text"), "\n", ""))
	if err != nil {
		t.Fatal(err)
	}
	number, keys, err := openKeys(d.name, message, 0, d.private, d.state.Authority)
	if err != nil || number != d.state.Grant || !reflect.DeepEqual(keys, d.state.Keys) {
		t.Fatalf("got %d, %+v, %v, want %+v", number, keys, err, d.state)
	}
	for _, want := range []string{d.PublicKey(), hex.EncodeToString(keys[0].append(nil))} {
		if !strings.Contains(string(document), "`"+want+"`") {
			t.Errorf("the document lacks %s", want)
		}
	}
}

// opens returns which kinds of messages a reader accepts from a writer: live, retained and will.
func opens(t *testing.T, reader, writer *Device) (kinds string) {
	t.Helper()
	will, err := writer.SealWill("home/door", []byte("open"))
	if err != nil {
		t.Fatal(err)
	}
	for i, b := range [][]byte{seal(t, writer, "home/door", "open"), seal(t, writer, "home/door", "open"), will} {
		if _, err := reader.Open("home/door", b, i == 1); err == nil {
			kinds += "lrw"[i : i+1]
		} else if !errors.Is(err, ErrNoKey) {
			t.Fatal(err)
		}
	}
	return kinds
}

// TestEndOfKey checks what a reader accepts from a device that keeps its first key.
func TestEndOfKey(t *testing.T) {
	rotate := func(overlap time.Duration) func(*Authority) error {
		return func(a *Authority) error { return a.Rotate("home/#", overlap) }
	}
	revoke := func(a *Authority) error { return a.Revoke("phone", "") }
	for name, x := range map[string]struct {
		change func(*Authority) error
		after  time.Duration
		want   string
	}{
		"within the overlap":      {rotate(time.Hour), time.Hour, "lrw"},
		"after the overlap":       {rotate(time.Hour), 2 * time.Hour, "rw"},
		"the shortest overlap":    {rotate(0), time.Hour, "rw"},
		"an overlap like a grace": {rotate(lead + grace), time.Hour, "rw"},
		"within the grace":        {revoke, grace, "lrw"},
		"after the grace":         {revoke, grace + time.Second, ""},
		"a key from before the revoked one": {func(a *Authority) error {
			return errors.Join(a.Rotate("home/#", time.Hour), a.NewKey("garden", AES128GCM), a.Grant("lock", "", "garden"), revoke(a))
		}, grace + time.Second, ""},
		"a short rotation after a revocation": {func(a *Authority) error {
			return errors.Join(revoke(a), a.Rotate("home/#", 0))
		}, grace + time.Second, ""},
		"a second rotation ends the key like a grace": {func(a *Authority) error {
			return errors.Join(a.Rotate("home/#", time.Hour), a.Rotate("home/#", lead+grace))
		}, time.Hour, "rw"},
		"a revocation for other topics": {func(a *Authority) error {
			return errors.Join(a.Rotate("home/#", 0), a.NewKey("garden", AES128GCM), a.Grant("lock", "", "garden"),
				a.Grant("phone", "", "garden"), a.Revoke("phone", "garden"))
		}, time.Hour, "rw"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, all := group(t, "phone", "lock")
				if err := x.change(a); err != nil {
					t.Fatal(err)
				}
				deliver(t, a, all[1])
				time.Sleep(x.after)
				if got := opens(t, all[1], all[0]); got != x.want {
					t.Errorf("the reader accepts %q, want %q", got, x.want)
				}
			})
		})
	}
}

// TestRotationOrRevocation changes a key at the times when ends and beginnings coincide. For each key, devices must
// find the first revocation after its creation, and no other.
func TestRotationOrRevocation(t *testing.T) {
	times := rapid.SampledFrom([]time.Duration{
		0, time.Second / 2, time.Second, lead, 2 * lead, grace - 2*lead, grace - lead, grace, grace + time.Second, grace + lead, time.Hour,
	})
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			f := authorityFile{Keys: []Key{{Topics: "a"}}}
			want := []time.Time{{}}
			for range 20 {
				time.Sleep(times.Draw(t, "pause"))
				begin := lead
				end := max(times.Draw(t, "overlap"), 2*lead)
				if rapid.IntRange(0, 3).Draw(t, "kind") == 3 {
					begin = 0
					end = grace
					for i := range want {
						want[i] = cmp.Or(want[i], time.Now().UTC().Truncate(time.Second))
					}
				}
				if err := f.rotate("a", begin, end); err != nil {
					t.Fatal(err)
				}
				want = append(want, time.Time{})
				for i := range want {
					if got := revokedAt(f.Keys[i:]); !got.Equal(want[i]) {
						t.Fatalf("key %d was revoked at %s, want %s", i, got, want[i])
					}
				}
			}
		})
	})
}

// TestRevocationWithEarlyClock neither accepts nor uses a revoked key if the clock is before the revocation.
func TestRevocationWithEarlyClock(t *testing.T) {
	a, all := group(t, "phone", "lock")
	if err := a.Revoke("phone", ""); err != nil {
		t.Fatal(err)
	}
	deliver(t, a, all[1])
	keys := all[1].state.Keys
	keys[0].Until, keys[1].From = keys[0].Until.Add(time.Hour), keys[1].From.Add(time.Hour)
	if got := opens(t, all[1], all[0]); got != "" {
		t.Errorf("the reader accepts %q, want nothing", got)
	}
	if got, err := all[0].Open("home/door", seal(t, all[1], "home/door", "1234"), false); !errors.Is(err, ErrNoKey) {
		t.Errorf("the revoked device got %q, %v, want ErrNoKey", got, err)
	}
}

// TestWillOutdated asks for a new will only if readers refuse the old one, and the device can seal a better one.
func TestWillOutdated(t *testing.T) {
	for name, x := range map[string]struct {
		change func(*Authority) error
		want   bool
	}{
		"a rotation":         {func(a *Authority) error { return a.Rotate("home/#", 0) }, false},
		"a revocation":       {func(a *Authority) error { return a.Revoke("phone", "") }, true},
		"its own revocation": {func(a *Authority) error { return a.Revoke("lock", "") }, false},
		"a more specific key": {func(a *Authority) error {
			return errors.Join(a.NewKey("home/door", AES128GCM), a.Grant("lock", "", "home/door"))
		}, true},
	} {
		a, all := group(t, "phone", "lock")
		will, err := all[1].SealWill("home/door", []byte("offline"))
		if err := errors.Join(err, x.change(a)); err != nil {
			t.Fatal(err)
		}
		deliver(t, a, all[1])
		if got := all[1].WillOutdated("home/door", will); got != x.want {
			t.Errorf("%s: got %t, want %t", name, got, x.want)
		}
		if will, _ = all[1].SealWill("home/door", []byte("offline")); all[1].WillOutdated("home/door", will) {
			t.Errorf("%s: a new will is outdated", name)
		}
	}
}
