package store

import "testing"

// What can be parsed is stored again without a loss.
func FuzzConnection(f *testing.F) {
	whole := Connection{"user", "192.0.2.1:5", "tls://:8883", 5, true, true, "token []", "0123456789ab", 1 << 30, "a\x00b"}
	if got, err := ParseConnection(whole.Append(nil)); got != whole || err != nil {
		f.Errorf("got %+v, %v; want %+v", got, err, whole)
	}
	f.Add(whole.Append(nil))
	f.Add(whole.Append(nil)[:9])
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := ParseConnection(b)
		if again, _ := ParseConnection(c.Append(nil)); err == nil && again != c {
			t.Errorf("after a round trip got %+v, want %+v", again, c)
		}
	})
}
