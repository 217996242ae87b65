package config

import (
	"fmt"
	"math"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/fault"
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

// set sets the setting in c. For an invalid value it returns what is wrong and a hint, otherwise "".
func (k Key) set(c *Config, v string) (what, hint string) {
	switch p := k.field(c).(type) {
	case *string:
		if k.Values != nil && !slices.Contains(k.Values, v) {
			return k.notOneOf(v)
		}
		if k.check != nil {
			if what, hint := k.check(k.Name, v); what != "" {
				return what, hint
			}
		}
		*p = v
	case *bool:
		b := truth(v)
		if b == "" {
			return k.expected("true or false", v), "write true or false"
		}
		*p = b == "true"
	case *int, *Size, *time.Duration:
		n, ok := k.parse(v)
		if !ok {
			return k.notANumber(v)
		}
		if what, hint := k.bounds(n, v); what != "" {
			return what, hint
		}
		k.Value(c).SetInt(n)
	case *[]string:
		if k.Kind == Words {
			words, what, hint := k.words(v)
			if what != "" {
				return what, hint
			}
			*p = words
			return "", ""
		}
		if k.check != nil {
			if what, hint := k.check(k.Name, v); what != "" {
				return what, hint
			}
		}
		*p = append(*p, v)
	case *[]Listener:
		if what, hint := checkURL(v); what != "" {
			return k.Name + ": " + what, hint
		}
		*p = append(*p, Listener{URL: v})
	}
	return "", ""
}

// clear empties a list.
func (k Key) clear(c *Config) {
	if p, ok := k.field(c).(*[]string); ok {
		*p = nil
	}
}

// words parses a list of different allowed words, separated by commas.
func (k Key) words(v string) (words []string, what, hint string) {
	for _, w := range strings.Split(v, ",") {
		w = strings.TrimSpace(w)
		switch {
		case w == "" && v == "":
			return nil, "", ""
		case !slices.Contains(k.Values, w):
			what, hint = k.notOneOf(w)
			return nil, what, hint
		case slices.Contains(words, w):
			return nil, fmt.Sprintf("%s: %s appears twice", k.Name, fault.Quote(w)), "remove one of them"
		}
		words = append(words, w)
	}
	return words, "", ""
}

// format returns the setting as it is written in a file. It is "" for listeners and empty texts.
func (k Key) format(c *Config) string {
	switch p := k.field(c).(type) {
	case *string:
		return *p
	case *bool:
		return strconv.FormatBool(*p)
	case *int, *Size, *time.Duration:
		return k.write(k.Value(c).Int())
	case *[]string:
		return strings.Join(*p, ", ")
	default:
		return ""
	}
}

// Default returns the default as it is written in a file.
func (k Key) Default() string {
	if k.defaultText != "" {
		return k.defaultText
	}
	return k.format(new(Config))
}

// Shown returns the setting for display, without passwords in URLs.
func (k Key) Shown(c Config) string {
	text := k.format(&c)
	if k.Kind == URLs {
		var urls []string
		for _, l := range c.Listeners {
			urls = append(urls, l.URL)
		}
		text = strings.Join(urls, ", ")
	}
	return regexp.MustCompile(`(://[^/@:\s]*):[^/@\s]*@`).ReplaceAllString(text, "$1:hidden@")
}

// Bounds returns the smallest and the largest value, or "" if there are none.
func (k Key) Bounds() (least, most string) {
	return k.write(k.min), k.write(k.max)
}

func (k Key) write(n int64) string {
	switch k.Kind {
	case Count:
		return strconv.FormatInt(n, 10)
	case Bytes:
		return Size(n).String()
	case Span:
		return formatSpan(time.Duration(n))
	default:
		return ""
	}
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

// example returns a valid value.
func (k Key) example() string {
	if d := k.Default(); d != "0" || k.Kind == Count {
		return d
	}
	return map[Kind]string{Bytes: "64KiB", Span: "30s"}[k.Kind]
}

func (k Key) expected(kind, v string) string {
	return fmt.Sprintf("%s: expected %s, got %s", k.Name, kind, fault.Quote(v))
}

func (k Key) notANumber(v string) (what, hint string) {
	switch k.Kind {
	case Bytes:
		return k.expected("a size", v), "write bytes or a unit of B, kB, KiB, MB, MiB, GB or GiB, such as " + k.example()
	case Span:
		return k.expected("a duration", v), "write a number with a unit of ms, s, m or h, such as " + k.example()
	}
	return k.expected("a whole number", v), "write digits only, such as " + k.example()
}

func (k Key) notOneOf(v string) (what, hint string) {
	hint = "write one of " + strings.Join(k.Values, ", ")
	if n := fault.Nearest(strings.ToLower(v), k.Values); n != "" {
		hint = fmt.Sprintf("did you mean %s? It can be %s", n, strings.Join(k.Values, ", "))
	}
	return fmt.Sprintf("%s: %s is not a valid choice", k.Name, fault.Quote(v)), hint
}

func (k Key) bounds(n int64, v string) (what, hint string) {
	least, most := k.Bounds()
	switch {
	case n < k.min || n > k.max:
		return fmt.Sprintf("%s: %s is out of range", k.Name, fault.Quote(v)), fmt.Sprintf("write %s to %s", least, most)
	case n%k.whole != 0:
		return fmt.Sprintf("%s: %s is not a whole number of seconds", k.Name, fault.Quote(v)), "write whole seconds, such as " + k.example()
	}
	return "", ""
}

// ParseSize parses a number of bytes, with or without a unit.
func ParseSize(v string) (n int64, ok bool) {
	unit := int64(1)
	for _, u := range units {
		if rest, found := strings.CutSuffix(v, u.name); found {
			v, unit = strings.TrimRight(rest, " "), u.bytes
			break
		}
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/unit {
		return 0, false
	}
	return n * unit, true
}

// checkURL returns what is wrong with a listener's URL, or "".
func checkURL(v string) (what, hint string) {
	u, err := url.Parse(v)
	if err != nil {
		return "cannot read the URL " + fault.Quote(v), "write one such as tcp://127.0.0.1:1883"
	}
	switch u.Scheme {
	case "tcp", "tls", "ws", "wss":
		return checkHostURL(v, u)
	case "unix":
		if u.Host != "" || !filepath.IsAbs(u.Path) || strings.HasSuffix(u.Path, "/") {
			return "no socket path in " + fault.Quote(v), "write three slashes, such as unix:///run/myelin.sock"
		}
		return "", ""
	case "mqtt":
		return "unknown kind of listener in " + fault.Quote(v), "write tcp:// for mqtt://"
	case "ssl", "mqtts":
		return "unknown kind of listener in " + fault.Quote(v), "write tls:// for " + u.Scheme + "://"
	default:
		return "unknown kind of listener in " + fault.Quote(v),
			"write tcp:// or tls://host:port, unix:///path, ws:// or wss://host:port/path"
	}
}

func checkHostURL(v string, u *url.URL) (what, hint string) {
	_, err := strconv.ParseUint(u.Port(), 10, 16)
	switch {
	case u.Port() == "":
		return "no port in " + fault.Quote(v), "write host and port, such as " + map[string]string{
			"tcp": "tcp://127.0.0.1:1883",
			"tls": "tls://127.0.0.1:8883",
			"ws":  "ws://127.0.0.1:8083/mqtt",
			"wss": "wss://127.0.0.1:8084/mqtt",
		}[u.Scheme]
	case err != nil:
		return fmt.Sprintf("port %s of %s is out of range", u.Port(), fault.Quote(v)), "write a port from 0 to 65535; 0 selects a free one"
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return "a listener has no user, query or fragment, but " + fault.Quote(v) + " has", "write only scheme, host, port and path"
	case (u.Scheme == "tcp" || u.Scheme == "tls") && u.Path != "":
		return fmt.Sprintf("a %s listener has no path, but %s has", u.Scheme, fault.Quote(v)),
			fmt.Sprintf("write %s://%s", u.Scheme, u.Host)
	}
	return "", ""
}

// endpoint returns the address that two listeners cannot share. It is "" for port 0, which selects a free port.
func endpoint(v string) string {
	u, err := url.Parse(v)
	switch {
	case err != nil || u.Port() == "0":
		return ""
	case u.Scheme == "unix":
		return "unix " + filepath.Clean(u.Path)
	case strings.EqualFold(u.Hostname(), "localhost"): // also ::1, unless another listener uses it
		return "127.0.0.1:" + u.Port()
	default:
		return strings.ToLower(u.Host)
	}
}
