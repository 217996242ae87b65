package setting

import (
	"reflect"
	"testing"
	"time"
)

func TestSizes(t *testing.T) {
	f := func(in string, want int64, shown string) {
		t.Helper()
		got, ok := ParseSize(in)
		if !ok || got != want || Size(got).String() != shown {
			t.Errorf("%q is %d, %v, shown %s; want %d, shown %s", in, got, ok, Size(got), want, shown)
		}
	}
	f("0", 0, "0")
	f("512", 512, "512")
	f("512B", 512, "512")
	f("64KiB", 65536, "64KiB")
	f("64 KiB", 65536, "64KiB")
	f("1kB", 1000, "1kB")
	f("1KB", 1000, "1kB")
	f("2048", 2048, "2KiB")
	f("1MB", 1_000_000, "1MB")
	f("3GiB", 3<<30, "3GiB")
	for _, bad := range []string{"", "B", "-1", "1.5MiB", "64k", "64K", "9999999999GiB", "MiB", "0x10", "1 2"} {
		if n, ok := ParseSize(bad); ok {
			t.Errorf("ParseSize(%q) = %d, want it refused", bad, n)
		}
	}
}

func TestSpans(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0", time.Second: "1s", 90 * time.Second: "1m30s", time.Minute: "1m", time.Hour: "1h",
		10 * time.Millisecond: "10ms", 24 * time.Hour: "24h", time.Hour + time.Second: "1h0m1s",
	} {
		if got := formatSpan(d); got != want {
			t.Errorf("%v is written %s, want %s", d, got, want)
		}
		if back, err := time.ParseDuration(want); err != nil || back != d {
			t.Errorf("%s is read as %v, %v", want, back, err)
		}
	}
}

// TestSettingOverflow checks the hint for a size that is in the setting's range, but too large for an int of 32 bits.
func TestSettingOverflow(t *testing.T) {
	var x struct {
		Size int32 `key:"size,bytes" range:"0..1024GiB"`
	}
	const want = "32-bit builds require less than 2GiB"
	if _, hint := Keys(reflect.TypeOf(x))[0].Set(&x, "8GiB"); hint != want || x.Size != 0 {
		t.Errorf("got %d and the hint %q, want 0 and %q", x.Size, hint, want)
	}
}
