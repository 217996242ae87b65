package encryption

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"
)

// reopen returns a device as after a start of its program.
func reopen(t *testing.T, d *Device) *Device {
	t.Helper()
	d, err := OpenDevice(d.file)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// nonces has what determines the nonces of the messages so far.
type nonces map[header]bool

// take seals n messages and a will, and returns the header of the last message.
func (used nonces) take(t *testing.T, d *Device, n int) (h header) {
	t.Helper()
	for i := range n + 1 {
		seal := d.Seal
		if i == 0 {
			seal = d.SealWill
		}
		b, err := seal("home/kitchen", []byte("x"))
		if err != nil {
			t.Fatal(err)
		}
		if h, _, err = parse(b); err != nil || used[h] {
			t.Fatalf("%+v was used before: %v", h, err)
		}
		used[h] = true
	}
	return h
}

// TestSameFileAtEachStart repeats no nonce although the file and the clock are the same at each start.
func TestSameFileAtEachStart(t *testing.T) {
	for _, shared := range []string{sharedSeriesFile(), ""} {
		synctest.Test(t, func(t *testing.T) {
			_, all := group(t, "heater")
			image := all[0].state
			used := nonces{}
			for range 2 {
				if err := write(all[0].file, image); err != nil {
					t.Fatal(err)
				}
				d := reopen(t, all[0])
				d.seriesFile = shared
				used.take(t, d, 1)
			}
		})
	}
}

// TestEndOfSeries changes to another series when the numbers of one are used up.
func TestEndOfSeries(t *testing.T) {
	_, all := group(t, "heater")
	all[0].seriesFile = ""
	all[0].series = series{next: maxCounter, end: maxCounter + 1}
	if h := (nonces{}).take(t, all[0], 1); h.counter > maxCounter>>1 || h.counter == 0 {
		t.Errorf("got the number %d, want a random first one", h.counter)
	}
}

// TestFileNotWritable uses new keys although they cannot be stored, and reports that.
func TestFileNotWritable(t *testing.T) {
	a, all := group(t, "heater", "phone")
	if err := errors.Join(os.Remove(all[0].file), a.Revoke("phone", "")); err != nil {
		t.Fatal(err)
	}
	messages, err := a.Messages()
	if err != nil {
		t.Fatal(err)
	}
	if err := all[0].Update(messages[0].Payload); err == nil {
		t.Error("got no error, want one that names the file")
	}
	if got, err := all[1].Open("home/door", seal(t, all[0], "home/door", "1234"), false); !errors.Is(err, ErrNoKey) {
		t.Errorf("the revoked device got %q, %v, want ErrNoKey", got, err)
	}
}
