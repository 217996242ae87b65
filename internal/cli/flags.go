package cli

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// FlagGroup is a group of flags that appear under one title in a command's help.
//
// The methods that add a flag take a pointer to the value, the flag's name, its one-letter shorthand (may be empty),
// and its description. A backquoted word in the description becomes the placeholder for the value in the help.
type FlagGroup struct {
	command *cobra.Command
	set     *pflag.FlagSet
	title   string
	shared  bool // all client commands have these flags
}

// Annotations of a flag.
const (
	annotGroup    = "group"    // the title of its group in the help
	annotSecret   = "secret"   // its value is not shown
	annotRefused  = "refused"  // it is not accepted on the command line
	annotExcludes = "excludes" // flags that cannot be given with it
	annotYields   = "yields"   // if one of these is set with higher precedence, this flag is ignored
	annotShared   = "shared"   // all client commands have it
	annotFilled   = "filled"   // its value comes from the environment or the file
	annotTyped    = "typed"    // it cannot be set in the environment or the file
)

// NewGroup returns a group for the flags of one command.
func NewGroup(c *cobra.Command, title string) FlagGroup {
	return FlagGroup{command: c, set: c.Flags(), title: title}
}

func sharedGroup(c *cobra.Command, title string) FlagGroup {
	return FlagGroup{command: c, set: c.Flags(), title: title, shared: true}
}

// value implements pflag.Value, with error messages that say what input is expected.
type value struct {
	kind  string               // placeholder in the help; "bool" prints nothing
	set   func(v string) error // parses and stores v; see Expected for its errors
	show  func() string        // formats the current value as set accepts it; may be nil
	param string               // the API parameter that it sets, or ""
	list  bool                 // it can be repeated
	words []string             // for completion in a shell
}

func (v *value) Set(s string) error { return v.set(s) }
func (v *value) Type() string       { return v.kind }

func (v *value) String() string {
	if v.show == nil {
		return ""
	}
	return v.show()
}

// parseInto returns a setter that stores the result of parse.
func parseInto[T any](p *T, parse func(string) (T, error)) func(string) error {
	return func(s string) (err error) {
		*p, err = parse(s)
		return err
	}
}

// Expected returns the error for an invalid value, such as: expected seconds, got "soon".
func Expected(what, got string) error {
	return fmt.Errorf("expected %s, got %q", what, phrase.Shorten(got, 60))
}

func (g FlagGroup) add(v *value, name, short, doc string) *pflag.Flag {
	f := g.set.VarPF(v, name, short, doc)
	g.annotate(f, annotGroup, g.title)
	if g.shared {
		g.annotate(f, annotShared, "true")
	}
	if v.kind == "bool" {
		f.NoOptDefVal = "true"
	} else if v.kind != "file" {
		complete(g.command, name, v.words...) // otherwise shells would suggest files
	}
	return f
}

// complete registers words as the shell completions of a flag. The flag must already exist.
func complete(c *cobra.Command, flag string, words ...string) {
	_ = c.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
}

func (g FlagGroup) annotate(f *pflag.Flag, key string, values ...string) {
	if f.Annotations == nil {
		f.Annotations = map[string][]string{}
	}
	f.Annotations[key] = append(f.Annotations[key], values...)
}

// Exclude makes the named flags mutually exclusive.
func (g FlagGroup) Exclude(names ...string) {
	for _, n := range names {
		f := g.set.Lookup(n)
		for _, other := range names {
			if other != n && !slices.Contains(f.Annotations[annotExcludes], other) {
				g.annotate(f, annotExcludes, other)
			}
		}
	}
}

// excludeEach forbids using the first flag together with any of the remaining flags. The remaining flags can still be
// combined with each other.
func (g FlagGroup) excludeEach(name string, others ...string) {
	for _, other := range others {
		g.Exclude(name, other)
	}
}

// Text adds a string flag.
func (g FlagGroup) Text(p *string, name, short, doc string) {
	g.add(singleText(g.command, p, name), name, short, doc)
}

// singleText returns the value of the named string flag, which warns if the flag is repeated.
func singleText(c *cobra.Command, p *string, name string) *value {
	v := textValue(p, "text")
	v.set = func(s string) error {
		warnIfRepeated(c, name)
		*p = s
		return nil
	}
	return v
}

// File adds a flag whose value is a file name.
func (g FlagGroup) File(p *string, name, short, doc string) {
	g.add(textValue(p, "file"), name, short, doc)
}

// folder adds a text flag for which shells suggest folders.
func (g FlagGroup) folder(p *string, name, short, doc string) {
	g.add(textValue(p, "file"), name, short, doc)
	_ = g.command.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs))
}

// secret adds a flag whose value is not shown.
func (g FlagGroup) secret(p *string, name, short, doc string) *pflag.Flag {
	f := g.add(&value{kind: "text", set: func(s string) error { *p = s; return nil }}, name, short, doc)
	g.annotate(f, annotSecret, "true")
	return f
}

func textValue(p *string, kind string) *value {
	return &value{kind: kind, set: func(s string) error { *p = s; return nil }, show: func() string { return *p }}
}

// Toggle adds a flag without a value.
func (g FlagGroup) Toggle(p *bool, name, short, doc string) *pflag.Flag {
	return g.add(boolValue(p, true), name, short, doc)
}

// boolValue returns a boolean flag value that is stored in *p. The parameter present is the value to store when the
// user gives the flag: true for a normal flag, false for a flag that turns something off.
func boolValue(p *bool, present bool) *value {
	return &value{
		kind: "bool",
		set: func(s string) error {
			b, err := strconv.ParseBool(s)
			if err != nil {
				return Expected("true or false", s)
			}
			*p = b == present
			return nil
		},
		show: func() string { return strconv.FormatBool(*p == present) },
	}
}

// wordValue returns the value for a flag that takes one of the given words and has no default. The words are shown in
// the help. Input is checked by the parse function, which may also accept other spellings.
func wordValue[T any](p *T, parse func(string) (T, error), words ...string) *value {
	return &value{kind: strings.Join(words, "|"), words: words, set: parseInto(p, parse)}
}

// Choice adds a flag that accepts one of the words, in any case.
func (g FlagGroup) Choice(p *string, words []string, name, short, doc string) {
	g.add(&value{
		kind: strings.Join(words, "|"), words: words,
		set: func(s string) error {
			i := setting.IndexWord(words, s)
			if i < 0 {
				return Expected("one of "+strings.Join(words, ", "), s)
			}
			*p = words[i]
			return nil
		},
		show: func() string { return *p },
	}, name, short, doc)
}

type integer interface {
	~int | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// numberInto returns a setter that parses an integer in the range [least, most] into *p.
func numberInto[T integer](p *T, least, most T) func(string) error {
	return func(s string) error {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil || n < int64(least) || n > int64(most) {
			return Expected(fmt.Sprintf("a number from %d to %d", least, most), s)
		}
		*p = T(n)
		return nil
	}
}

// Number adds a flag for an integer in the range [least, most].
func Number[T integer](g FlagGroup, p *T, least, most T, name, short, doc string) {
	v := &value{kind: "number", set: numberInto(p, least, most), show: func() string { return strconv.FormatInt(int64(*p), 10) }}
	for n := least; most-least < 4 && n <= most; n++ {
		v.words = append(v.words, strconv.FormatInt(int64(n), 10))
	}
	g.add(v, name, short, doc)
}

// Seconds adds a flag for a duration: a number of seconds, which may have a fraction, or a Go duration such as 1m30s.
func (g FlagGroup) Seconds(p *time.Duration, name, short, doc string) {
	g.add(secondsValue(p, ParseSeconds), name, short, doc)
}

// DurationVar adds a duration flag. Unlike pflag's DurationVar, it also accepts days, as in "30d".
func DurationVar(c *cobra.Command, p *time.Duration, name, doc string) {
	parse := func(s string) (time.Duration, error) {
		d, err := clock.ParseDuration(s)
		if err != nil {
			err = Expected("a duration such as 30d, 24h or 10s", s)
		}
		return d, err
	}
	c.Flags().Var(&value{kind: "duration", set: parseInto(p, parse), show: func() string { return p.String() }}, name, doc)
}

// secondsValue returns a duration flag value whose default the help shows in seconds.
func secondsValue(p *time.Duration, parse func(string) (time.Duration, error)) *value {
	return &value{kind: "seconds", set: parseInto(p, parse), show: func() string { return strconv.FormatFloat(p.Seconds(), 'f', -1, 64) }}
}

// wholeSeconds returns a parser for an MQTT interval, which must be a whole number of seconds in the range [0, most].
func wholeSeconds(most uint32) func(string) (time.Duration, error) {
	return func(s string) (time.Duration, error) {
		d, err := ParseSeconds(s)
		if err == nil && (d%time.Second != 0 || d > time.Duration(most)*time.Second) {
			err = Expected(fmt.Sprintf("whole seconds, 0 to %d", most), s)
		}
		return d, err
	}
}

// ParseSeconds parses a non-negative number of seconds, such as "1.5", or a duration with units, such as "1m30s".
func ParseSeconds(s string) (time.Duration, error) {
	if d, err := clock.ParseDuration(s); err == nil && d >= 0 {
		return d, nil
	}
	if n, err := strconv.ParseFloat(s, 64); err == nil && n >= 0 && n < math.MaxInt64/float64(time.Second) {
		return time.Duration(n * float64(time.Second)), nil
	}
	return 0, Expected("seconds, or a duration such as 1m30s", s)
}

// List adds a flag that can be repeated. Each value is parsed, and appended to *p.
func List[T any](g FlagGroup, p *[]T, kind string, parse func(string) (T, error), name, short, doc string) {
	var given []string
	g.add(&value{
		kind: kind,
		set: func(s string) error {
			v, err := parse(s)
			*p = append(*p, v)
			given = append(given, s)
			return err
		},
		show: func() string { return strings.Join(given, "\n") },
		list: true,
	}, name, short, doc)
}

// AnyText returns s unchanged. Pass it to List for a flag that accepts any string.
func AnyText(s string) (string, error) { return s, nil }

// ChangedFlags returns the flags that have been set so far.
func ChangedFlags(c *cobra.Command) (all []*pflag.Flag) {
	c.Flags().Visit(func(f *pflag.Flag) { all = append(all, f) })
	return all
}

// groups returns the titles of a command's flag groups in order of definition, and the flags for each title. Flags
// outside any group get the title "Flags".
func groups(c *cobra.Command) (titles []string, of map[string]*pflag.FlagSet) {
	of = map[string]*pflag.FlagSet{}
	all := c.Flags()
	all.SortFlags = false
	all.VisitAll(func(f *pflag.Flag) {
		title := "Flags"
		if t := f.Annotations[annotGroup]; len(t) > 0 {
			title = t[0]
		}
		if of[title] == nil {
			of[title] = pflag.NewFlagSet(title, pflag.ContinueOnError)
			of[title].SortFlags = false
			titles = append(titles, title)
		}
		of[title].AddFlag(f)
	})
	return titles, of
}
