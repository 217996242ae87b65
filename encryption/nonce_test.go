package encryption

import (
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"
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

// TestSameFileAtEachStart repeats no nonce although the file forgets what was used.
func TestSameFileAtEachStart(t *testing.T) {
	for name, x := range map[string]struct {
		boots    []string
		age      time.Duration // of the key at the first start
		pause    time.Duration // between the starts
		messages int
	}{
		"the clock is before the key":        {[]string{"a", "a"}, -time.Hour, 0, 1},
		"the same without a boot identifier": {[]string{"", ""}, -time.Hour, 0, 1},
		"each boot begins at the same time":  {[]string{"a", "b"}, time.Hour, 0, 1},
		"the program starts again":           {[]string{"a", "a"}, time.Hour, time.Millisecond, 1},
		"it was faster than the clock":       {[]string{"a", "a"}, time.Hour, time.Millisecond, 200},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, all := group(t, "heater")
				image, used := all[0].state, nonces{}
				image.Keys[0].From = time.Now().Add(-x.age)
				for _, boot := range x.boots {
					if err := write(all[0].file, image); err != nil {
						t.Fatal(err)
					}
					d := reopen(t, all[0])
					d.boot = boot
					used.take(t, d, x.messages)
					time.Sleep(x.pause)
				}
			})
		})
	}
}

// TestSharedSeries keeps one sender with rising numbers for the programs of one boot, and repeats no nonce in programs
// that run at the same time. The file does not grow with the boots.
func TestSharedSeries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all := group(t, "heater")
		used := nonces{}
		for boot := range 2 {
			start := func() *Device {
				d := reopen(t, all[0])
				d.boot = fmt.Sprint(boot)
				return d
			}
			time.Sleep(time.Second)
			before := used.take(t, start(), 1)
			time.Sleep(time.Second)
			first, second := start(), start()
			if h := used.take(t, first, 1); h.sender != before.sender || h.counter <= before.counter {
				t.Errorf("%+v follows %+v", h, before)
			}
			used.take(t, second, 1)
			time.Sleep(time.Second)
			used.take(t, first, reserved+1)
		}
		if next := reopen(t, all[0]).state.Next; len(next) != 2 {
			t.Errorf("the file has the numbers %v, want those for messages and for wills", next)
		}
	})
}

// TestNumbersNotStored seals nothing with numbers that could not be stored.
func TestNumbersNotStored(t *testing.T) {
	_, all := group(t, "heater")
	if err := os.Remove(all[0].file); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if b, err := all[0].Seal("home/kitchen", []byte("x")); err == nil {
			t.Errorf("got %x, want an error", b)
		}
	}
}
