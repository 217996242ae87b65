package mosquitto

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/probeid"
)

// write returns the generated Myelin configuration. file is the name of the Mosquitto configuration, for the header
// comment.
func (c *conversion) write(file string) []byte {
	b := new(bytes.Buffer)
	fmt.Fprintf(b,
		"# Converted from %s by `myelin config import`.\n"+
			"# `myelin config check` checks it; docs/reference/configuration.md lists all keys.\n"+
			"# Limits without a line number are Mosquitto's defaults.\n\n",
		phrase.Printable(file))
	b.WriteString("listeners:\n")
	for _, x := range c.open {
		entry(b, "  - url: ", scalar(x.url), x.at)
		if len(x.methods) > 0 {
			fmt.Fprintf(b, "    authentication: [%s]\n", strings.Join(x.methods, ", "))
		}
		if len(x.access) > 0 {
			fmt.Fprintf(b, "    access: {%s}\n", strings.Join(x.access, ", "))
		}
		if len(x.tls) > 0 {
			fmt.Fprintf(b, "    tls:\n      %s\n", strings.Join(x.tls, "\n      "))
		}
	}
	sectionsLast := func(a, b string) int {
		return cmp.Or(strings.Count(a, ".")-strings.Count(b, "."), strings.Compare(a, b))
	}
	last := ""
	for _, key := range slices.SortedFunc(maps.Keys(c.settings), sectionsLast) {
		s := c.settings[key]
		if section, name, ok := strings.Cut(key, "."); ok {
			if section != last {
				fmt.Fprintf(b, "%s:\n", section)
			}
			last = section
			key = "  " + name
		}
		entry(b, key+": ", s.value, s.from)
	}
	c.writeBridges(b)
	if len(c.notes) > 0 {
		b.WriteString("\n# Options without a counterpart, or with a different meaning:\n")
	}
	for _, n := range c.notes {
		fmt.Fprintf(b, "#\n# %s\n#     %s\n", n.Place(), phrase.Printable(n.Do))
	}
	return b.Bytes()
}

func (c *conversion) writeBridges(b *bytes.Buffer) {
	if len(c.bridges) > 0 {
		b.WriteString("bridges:\n")
	}
	for _, x := range c.bridges {
		entry(b, "  - name: ", strconv.Quote(x.name), x.at)
		for _, s := range x.settings {
			entry(b, "    "+s.key+": ", s.value, s.from)
		}
		if x.matchesProbes {
			fmt.Fprintf(b, "    except: [\"%s/#\"] # the test messages of the monitor\n", probeid.Mark)
		}
		for _, direction := range slices.Sorted(maps.Keys(x.rules)) {
			fmt.Fprintf(b, "    %s:\n", direction)
			for _, r := range x.rules[direction] {
				entry(b, "      - ", r.value, r.from)
			}
		}
	}
}

// entry writes a YAML key and value, with a comment that names the Mosquitto line they came from.
func entry(b *bytes.Buffer, key, value string, from line) {
	b.WriteString(key + value)
	if from.key != "" {
		fmt.Fprintf(b, " # %s", from.where())
	}
	b.WriteByte('\n')
}

// scalar returns a text as YAML on one line.
func scalar(s string) string {
	b, err := yaml.Marshal(phrase.Printable(s))
	if err != nil {
		return `""`
	}
	return strings.TrimSpace(string(b))
}
