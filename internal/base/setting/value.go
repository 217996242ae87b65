package setting

import (
	"cmp"
	"fmt"
	"io/fs"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Set parses v and stores it in the setting's field, appending it if the kind is Texts. It returns a message and a hint
// if v is invalid, and empty strings otherwise.
func (k Key) Set(in any, v string) (what, hint string) {
	if k.Check != nil {
		what, hint = k.Check(v)
	}
	if what == "" {
		what, hint = k.set(k.Value(in), v)
	}
	if what != "" {
		what = k.Name + ": " + what
	}
	return what, hint
}

// IndexWord returns the position of v in words, ignoring case, or -1 if it is not there.
func IndexWord(words []string, v string) int {
	return slices.IndexFunc(words, func(w string) bool { return strings.EqualFold(w, v) })
}

func (k Key) set(field reflect.Value, v string) (what, hint string) {
	switch k.Kind {
	case Text, Texts:
		return setText(field, v)
	case Words:
		return k.setWords(field, v)
	case Word:
		switch i := IndexWord(k.Words, v); {
		case i < 0:
			return k.notOneOf(v)
		case field.CanUint():
			field.SetUint(uint64(i))
		default:
			field.SetString(k.Words[i])
		}
	case Switch:
		if !strings.EqualFold(v, "true") && !strings.EqualFold(v, "false") {
			return k.Expected(fault.Quote(v))
		}
		field.SetBool(strings.EqualFold(v, "true"))
	case Fraction:
		x, err := strconv.ParseFloat(v, 64)
		if err != nil || math.IsNaN(x) {
			return k.Expected(fault.Quote(v))
		}
		if x < float64(k.Min) || x > float64(k.Max) {
			return k.outOfRange(v)
		}
		field.SetFloat(x)
	default:
		return k.setNumber(field, v)
	}
	return "", ""
}

func setText(field reflect.Value, v string) (what, hint string) {
	switch p := field.Addr().Interface().(type) {
	case *[]string:
		*p = append(*p, v)
	case *[]netip.Prefix:
		network, err := ParsePrefix(v)
		if err != nil {
			return fault.Quote(v) + " is not an address or a network", "for example: 192.0.2.7, 10.0.0.0/8 or 2001:db8::/32"
		}
		*p = append(*p, network)
	case *fs.FileMode:
		mode, err := strconv.ParseUint(cmp.Or(v, "0"), 8, 9)
		if err != nil {
			return fault.Quote(v) + " is not a file mode", "for example: 0660"
		}
		*p = fs.FileMode(mode)
	default:
		field.SetString(v)
	}
	return "", ""
}

// setWords sets field from a comma-separated list of distinct words.
func (k Key) setWords(field reflect.Value, v string) (what, hint string) {
	var words []string
	for w := range strings.SplitSeq(v, ",") {
		w = strings.TrimSpace(w)
		switch i := IndexWord(k.Words, w); {
		case v == "":
		case i < 0:
			return k.notOneOf(w)
		case slices.Contains(words, k.Words[i]):
			return fault.Quote(w) + " appears twice", "remove one of them"
		default:
			words = append(words, k.Words[i])
		}
	}
	field.Set(reflect.ValueOf(words))
	return "", ""
}

func (k Key) setNumber(field reflect.Value, v string) (what, hint string) {
	n, ok := k.parse(v)
	switch {
	case !ok:
		return k.Expected(fault.Quote(v))
	case n < k.Min || n > k.Max:
		return k.outOfRange(v)
	case k.Has("seconds") && n%int64(time.Second) != 0:
		return fault.Quote(v) + " is not a whole number of seconds", "write whole seconds, such as " + k.Example()
	}
	n /= k.unit(field)
	if n == 0 && k.zeroIsDefault() {
		n = -1
	}
	overflowsInt := field.CanInt() && field.OverflowInt(n)
	if overflowsInt && k.Max < math.MaxInt64 { // the range was written for 64 bits
		return fault.Quote(v) + " is out of range", "32-bit builds require less than " + k.FormatNumber(1<<31)
	}
	overflowsUint := field.CanUint() && (n < 0 || field.OverflowUint(uint64(n)))
	if overflowsInt || overflowsUint {
		return fault.Quote(v) + " is out of range", "write a smaller number, without a sign"
	}
	field.Set(reflect.ValueOf(n).Convert(field.Type()))
	return "", ""
}

func (k Key) zeroIsDefault() bool { return k.Default != "" && k.Tag.Get("zero") == "default" }

// unit returns the factor between the field's value and the parsed value: time.Second for a duration stored as a number
// of seconds, and 1 otherwise.
func (k Key) unit(field reflect.Value) int64 {
	if k.Kind == Span && field.Type() != reflect.TypeFor[time.Duration]() {
		return int64(time.Second)
	}
	return 1
}

// Number returns the value of a numeric setting in the given struct. A size is returned in bytes and a duration in
// nanoseconds, whatever unit the field uses.
func (k Key) Number(in any) int64 {
	field := k.Value(in)
	n := field.Convert(reflect.TypeFor[int64]()).Int() * k.unit(field)
	if k.zeroIsDefault() {
		return max(n, 0)
	}
	return n
}

// Format returns the setting's value in configuration syntax. List items are separated by commas.
func (k Key) Format(in any) string {
	field := k.Value(in)
	switch mode, isMode := field.Interface().(fs.FileMode); {
	case isMode && mode == 0:
		return ""
	case isMode:
		return fmt.Sprintf("%04o", mode)
	case k.Kind == Count, k.Kind == Bytes, k.Kind == Span:
		return k.FormatNumber(k.Number(in))
	case k.Kind == Word && field.CanUint():
		return k.Words[field.Uint()]
	case field.Kind() != reflect.Slice:
		return fmt.Sprint(field)
	}
	items := make([]string, field.Len())
	for i := range items {
		items[i] = fmt.Sprint(field.Index(i))
		if p, ok := field.Index(i).Interface().(netip.Prefix); ok && p.IsSingleIP() {
			items[i] = p.Addr().String()
		}
	}
	return strings.Join(items, ", ")
}

// Example returns a valid value for hints.
func (k Key) Example() string {
	if k.Kind == Words {
		return "[" + strings.Join(k.Words, ", ") + "]"
	}
	usual := map[Kind]string{Switch: "false", Count: fmt.Sprint(max(k.Min, 0)), Fraction: "99.5", Bytes: "64KiB", Span: "30s"}
	return cmp.Or(k.Default, usual[k.Kind], `"..."`)
}

// Expected returns an error message and a hint for a value of the wrong kind. got describes that value.
func (k Key) Expected(got string) (what, hint string) {
	kind := "a value"
	how := "one value"
	switch k.Kind {
	case Switch:
		return "expected true or false, got " + got, "write true or false"
	case Count:
		kind = "a whole number"
		how = "digits only"
	case Fraction:
		kind = "a number"
		how = "digits with or without a point"
	case Bytes:
		kind = "a size"
		how = "bytes or a unit of B, kB, KiB, MB, MiB, GB or GiB"
	case Span:
		kind = "a duration"
		how = "a number with a unit of ms, s, m, h or d"
	case Words:
		kind = "words"
		how = "a list"
	}
	return "expected " + kind + ", got " + got, "write " + how + ", such as " + k.Example()
}

func (k Key) notOneOf(v string) (what, hint string) {
	hint = "write one of " + strings.Join(k.Words, ", ")
	if n := fault.Nearest(strings.ToLower(v), k.Words); n != "" {
		hint = fmt.Sprintf("did you mean %s? It can be %s", n, strings.Join(k.Words, ", "))
	}
	return fault.Quote(v) + " is not a valid choice", hint
}

func (k Key) outOfRange(v string) (what, hint string) {
	return fault.Quote(v) + " is out of range", "write " + k.FormatNumber(k.Min) + " to " + k.FormatNumber(k.Max)
}
