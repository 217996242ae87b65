package config

import (
	"cmp"
	_ "embed"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// Key is one setting of Config or of a Part. Besides the tags of package setting, a field may have these:
//
//	reload:"restart"  a reload cannot apply a change
//	check:"web"       the function in checks that checks it further
//	name:"listen"     the name of its flag and variable, if it differs from the key
//	whose:"a client"  replaces "the clients" in its documentation
type Key struct {
	setting.Key
	Env          string // "MYELIN_LIMITS_MAX_PACKET_SIZE"
	Flag         string // without dashes: "limits-max-packet-size"
	NeedsRestart bool

	zero any // points to the zero value of the struct that has the field
}

// URLs is the kind of the setting listeners.
const URLs setting.Kind = "list of URLs"

//go:embed documentation.txt
var documentation string

// Keys returns all settings, section by section. The settings of the parts come last.
func Keys(parts ...Part) []Key {
	own := setting.Document(setting.Keys(reflect.TypeFor[Config]()), documentation)
	all := Part{}.describe(append(own, boundKeys(own)...), new(Config))
	for _, p := range parts {
		keys, zero := p.keys()
		all = append(all, p.describe(setting.Document(keys, p.Documentation), zero)...)
	}
	order := map[string]int{}
	for i, k := range all {
		section, _ := k.Section()
		order[section] = cmp.Or(order[section], i+1)
		order[k.Name] = order[section]
	}
	slices.SortStableFunc(all, func(a, b Key) int { return order[a.Name] - order[b.Name] })
	return all
}

// describe converts the settings of a struct to Keys, by interpreting the struct tags that this package defines. The
// parameter zero points to a zero value of the struct.
func (p Part) describe(keys []setting.Key, zero any) (all []Key) {
	checks := checks()
	maps.Copy(checks, p.Checks)
	for _, k := range keys {
		if whose := k.Tag.Get("whose"); whose != "" {
			k.Doc = strings.Replace(k.Doc, "the clients", whose, 1)
		}
		if k.Name == "listeners" {
			k.Kind = URLs
		}
		k.Check = checks[k.Tag.Get("check")]
		name := cmp.Or(k.Tag.Get("name"), strings.ReplaceAll(k.Name, ".", "_"))
		all = append(all, Key{
			Key: k, Env: envPrefix + strings.ToUpper(name), Flag: strings.ReplaceAll(name, "_", "-"),
			NeedsRestart: p.Restart || k.Tag.Get("reload") == "restart", zero: zero,
		})
	}
	return all
}

// boundKeys returns one setting in the "quotas" section for each field of broker.Bounds. Such a setting lowers the
// corresponding setting in the "limits" section, and has the same name and format.
func boundKeys(keys []setting.Key) (all []setting.Key) {
	quotas, _ := reflect.TypeFor[Config]().FieldByName("Quotas")
	for _, k := range keys {
		section, name := k.Section()
		if bound, ok := quotas.Type.FieldByName(strings.TrimPrefix(k.Field, "Options.")); ok && section == "limits" {
			k.Name = "quotas." + name
			k.Index = slices.Concat(quotas.Index, bound.Index)
			k.Min = 0
			k.Default = ""
			k.Doc = "Like `" + name + "` in section `limits`; the lower value applies. 0: no additional limit."
			all = append(all, k)
		}
	}
	return all
}

// In returns a pointer to the struct in c that holds the setting, for use with the methods of setting.Key.
func (k Key) In(c *Config) any { return c.holder(k.Key) }

// DefaultText returns the default as it is written in a file. It is empty for the listeners.
func (k Key) DefaultText() string { return cmp.Or(k.Default, k.Format(k.zero)) }

// Shown returns the setting for display, without the secrets of URLs.
func (k Key) Shown(c Config) string { return HideInURLs(k.Format(k.In(&c))) }

var (
	urlPassword = regexp.MustCompile(`(://[^/@:\s]*):[^/\s]*@`)
	urlQuery    = regexp.MustCompile(`(://[^?\s]*)\?\S*[^\s,"]`) // a list or a quotation may go on after it
)

// HideInURLs masks the password and the query of each URL in text. A query often contains an API key.
func HideInURLs(text string) string {
	return urlQuery.ReplaceAllString(urlPassword.ReplaceAllString(text, "$1:hidden@"), "$1?hidden")
}
