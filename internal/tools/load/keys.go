package load

import (
	"cmp"
	_ "embed"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/packet"
)

// Key is a setting of a load: a flag of `myelin bench` and a key in a scenario file.
type Key struct {
	setting.Key
	Short string // the flag of one letter; may be empty
	Type  string // placeholder for help: "N", "DURATION" …
}

// Check validates v. It returns a description of the problem and a hint, or empty strings if v is valid.
func (k Key) Check(v string) (what, hint string) {
	what, hint = set(k.Key, new(Plan), v)
	return strings.TrimPrefix(what, k.Name+": "), hint
}

// set parses v and stores it in the field of p that k describes. As in other client flags, a duration may be a plain
// number of seconds, and a boolean may be 0 or 1.
func set(k setting.Key, p *Plan, v string) (what, hint string) {
	if n, err := strconv.ParseFloat(v, 64); err == nil && k.Kind == setting.Span {
		v = strconv.FormatFloat(n, 'f', -1, 64) + "s"
	}
	if b, err := strconv.ParseBool(v); err == nil && k.Kind == setting.Switch {
		v = strconv.FormatBool(b)
	}
	return k.Set(p, v)
}

// Setting is a key with its value.
type Setting struct {
	Key, Value string
	// Where is the file or flag that gave the setting, such as "bench.yaml" or "--clients". Line is set only for a
	// file.
	Where string
	Line  int
}

//go:embed documentation.txt
var documentation string

func planKeys() []setting.Key { return setting.Keys(reflect.TypeFor[Plan]()) }

// Keys returns all keys in the order of the help.
func Keys() (all []Key) {
	for _, k := range setting.Document(planKeys(), documentation) {
		placeholder, short, _ := strings.Cut(k.Tag.Get("flag"), ",")
		all = append(all, Key{Key: k, Short: short, Type: placeholder})
	}
	return all
}

// build creates a plan from settings and defaults. Later settings override earlier ones.
func build(settings []Setting) (p Plan, faults fault.Faults) {
	keys := planKeys()
	setting.SetDefaults(keys, &p)
	last := map[string]Setting{}
	for _, s := range settings {
		last[s.Key] = s
		k, _ := setting.Find(keys, s.Key)
		if what, hint := set(k, &p, s.Value); what != "" {
			faults = append(faults, fault.Fault{Where: s.Where, What: what, Hint: hint, Line: s.Line})
		}
	}
	if len(faults) > 0 {
		return p, faults
	}
	p.defaults(last)
	p.check(func(key, what, hint string) {
		f := fault.Fault{Where: "--" + key, What: what, Hint: hint}
		for _, k := range []string{key, "load"} {
			if s, given := last[k]; given {
				f.Where = s.Where
				f.Line = s.Line
				break
			}
		}
		faults = append(faults, f)
	})
	return p, faults
}

// defaults sets defaults that depend on the load.
func (p *Plan) defaults(given map[string]Setting) {
	p.sides()
	has := func(key string) bool { _, ok := given[key]; return ok }
	p.Name = cmp.Or(p.Name, string(p.Load))
	if p.Load == Idle && !has("topics") {
		p.Topics = 0
	}
	if p.Load == Offline && !has("qos") {
		p.QoS = packet.AtLeastOnce
	}
	if (p.Load == FanIn || p.Load == Shared) && !has("window") {
		p.Window = 1
	}
	switch limited := has("duration") || has("count"); {
	case p.Load == Offline && !limited: // the usual queue limit of brokers
		p.Count = 1000 * uint64(p.Subscribers)
	case !limited || (p.Load == Idle && !has("duration")):
		p.Duration = 10 * time.Second
	}
	if (p.Load == Idle || p.Load == Offline) && !has("warm-up") {
		p.WarmUp = 0
	}
}

// Plans returns the plans of a scenario file, or a single plan if text is nil. The given settings override the file. It
// reports every fault, not only the first.
func Plans(name string, text []byte, settings []Setting) (plans []Plan, faults fault.Faults) {
	loads := [][]Setting{nil}
	if text != nil {
		loads, faults = scenario(name, text)
	}
	used := map[string]int{}
	for _, own := range loads {
		p, fs := build(slices.Concat(own, settings))
		faults = append(faults, fs...)
		used[p.Name]++
		if used[p.Name] > 1 {
			p.Name = fmt.Sprintf("%s-%d", p.Name, used[p.Name])
		}
		plans = append(plans, p)
	}
	faults.Sort()
	return plans, once(faults)
}

// once removes duplicates from faults. Duplicates arise because an invalid shared setting is reported once for every
// load that uses it.
func once(faults fault.Faults) (all fault.Faults) {
	for _, f := range faults {
		if !slices.Contains(all, f) {
			all = append(all, f)
		}
	}
	return all
}
