package setting

import (
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// Size is a number of bytes, written 512, 64KiB, 1MB.
type Size int64

var units = []struct {
	name  string
	bytes int64
}{
	{"GiB", 1 << 30}, {"GB", 1e9},
	{"MiB", 1 << 20}, {"MB", 1e6},
	{"KiB", 1 << 10}, {"kB", 1e3}, {"KB", 1e3},
	{"B", 1},
}

// String returns the size with the largest unit that needs no fraction.
func (s Size) String() string {
	for _, u := range units {
		if s != 0 && u.bytes > 1 && int64(s)%u.bytes == 0 {
			return strconv.FormatInt(int64(s)/u.bytes, 10) + u.name
		}
	}
	return strconv.FormatInt(int64(s), 10)
}

// ParseSize parses a number of bytes, with or without a unit.
func ParseSize(v string) (n int64, ok bool) {
	unit := int64(1)
	for _, u := range units {
		if rest, found := strings.CutSuffix(v, u.name); found {
			v = strings.TrimRight(rest, " ")
			unit = u.bytes
			break
		}
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/unit {
		return 0, false
	}
	return n * unit, true
}

// parse parses a number, size or duration, according to the kind of the key.
func (k Key) parse(v string) (n int64, ok bool) {
	switch k.Kind {
	case Bytes:
		return ParseSize(v)
	case Span:
		d, err := clock.ParseDuration(v)
		return int64(d), err == nil
	}
	n, err := strconv.ParseInt(v, 10, 64)
	return n, err == nil
}

// FormatNumber writes a number, size or duration, according to the kind of the key.
func (k Key) FormatNumber(n int64) string {
	switch k.Kind {
	case Bytes:
		return Size(n).String()
	case Span:
		return formatSpan(time.Duration(n))
	}
	return strconv.FormatInt(n, 10)
}

func formatSpan(d time.Duration) string {
	s := d.String()
	if d >= time.Minute && strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if d >= time.Hour && strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	if s == "0s" {
		return "0"
	}
	return s
}

// ParsePrefix parses a network in CIDR notation, or a single IP address.
func ParsePrefix(s string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		a = a.Unmap()
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	p, err := netip.ParsePrefix(s)
	return p.Masked(), err
}
