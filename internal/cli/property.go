package cli

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/packet"
)

// propertySep is the separator used to join the words of a -D flag into one argument. It is NUL, which no real argument
// can contain.
//
// The words must be joined because pflag allows only one value per flag. As in Mosquitto's clients, -D takes three
// words (`-D publish content-type text/plain`), or four for user-property.
const propertySep = "\x00"

// property is an MQTT 5 property given with the -D flag.
type property struct {
	packet, name, value string
	key                 string // set only for a user property
}

// foldProperties joins the words of each -D and --property into one argument. It reads the arguments as pflag will, so
// that a value which looks like a flag is left alone.
func foldProperties(c *cobra.Command, args []string) []string {
	if c.Flags().Lookup("property") == nil {
		return args
	}
	out := make([]string, 0, len(args)) // not nil, for which cobra would use the program's own arguments
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		out = append(out, arg)
		if arg == "--" {
			return append(out, args...)
		}
		name, open := openFlag(c, arg)
		if !open || len(args) == 0 {
			continue
		}
		n := 1
		if name == "property" {
			n = 3
			if len(args) > 1 && args[1] == "user-property" {
				n = 4
			}
			n = min(n, len(args))
			if strings.Contains(args[0], " ") {
				n = 1 // in quotes, as in the environment
			}
		}
		out = append(out, strings.Join(args[:n], propertySep))
		args = args[n:]
	}
	return out
}

// openFlag reports whether arg is a flag that takes the next argument as its value, and returns the flag's name. In a
// cluster of short flags, such as -vt, this applies to the last flag.
func openFlag(c *cobra.Command, arg string) (name string, open bool) {
	if long, ok := strings.CutPrefix(arg, "--"); ok {
		f := c.Flags().Lookup(long)
		return long, f != nil && f.NoOptDefVal == ""
	}
	if !strings.HasPrefix(arg, "-") {
		return "", false
	}
	for i := 1; i < len(arg); i++ {
		f := c.Flags().ShorthandLookup(arg[i : i+1])
		if f == nil {
			return "", false
		}
		if f.NoOptDefVal == "" {
			return f.Name, i == len(arg)-1
		}
	}
	return "", false
}

// parseProperty parses a -D, whose words are separated by propertySep or, in the environment and the file, by spaces.
func parseProperty(s string) (property, error) {
	sep := propertySep
	if !strings.Contains(s, sep) {
		sep = " "
	}
	words := strings.SplitN(s, sep, 3)
	if len(words) < 3 {
		return property{}, Expected("a command, a property and its value, such as publish content-type text/plain",
			strings.ReplaceAll(s, propertySep, " "))
	}
	p := property{packet: words[0], name: words[1], value: words[2]}
	if p.name == "user-property" {
		key, v, ok := strings.Cut(p.value, sep)
		if !ok {
			return property{}, Expected("a name and a value after user-property", p.value)
		}
		p.key = key
		p.value = v
	}
	return p, nil
}

// A sink parses the value of one -D property and stores it.
type sink func(p property) error

// applyProperties passes each -D to the sink for its packet and name. It returns an error for packets that the command
// does not send.
func applyProperties(all []property, sinks map[string]map[string]sink) error {
	for _, p := range all {
		names, ok := sinks[p.packet]
		if !ok {
			return misuse(keysHint(sinks), "--property: this command cannot set properties for %q", p.packet)
		}
		set, ok := names[p.name]
		if !ok {
			return misuse(keysHint(names), "--property: no property %q of %s", p.name, p.packet)
		}
		if err := set(p); err != nil {
			return misuse("`-D "+p.packet+" "+p.name+"` takes another value", "--property: %s of %s: %v", p.name, p.packet, err)
		}
	}
	return nil
}

func keysHint[V any](m map[string]V) string {
	return "valid choices: " + strings.Join(slices.Sorted(maps.Keys(m)), ", ")
}

func textSink(p *string) sink {
	return func(x property) error { *p = x.value; return nil }
}

func userSink(p *[]packet.UserProperty) sink {
	return func(x property) error {
		*p = append(*p, packet.UserProperty{Key: x.key, Value: x.value})
		return nil
	}
}

func numberSink[T integer](p *T, most T) sink {
	return func(x property) error { return numberInto(p, 0, most)(x.value) }
}

// optionalSink returns a sink that stores a numeric property in *p and sets *present to true. Use it when a value of 0
// must be distinguished from an absent property.
func optionalSink(p *uint32, present *bool) sink {
	return func(x property) error {
		*present = true
		return numberSink(p, math.MaxUint32)(x)
	}
}

// messageSinks returns the setters for the properties of a message.
func messageSinks(m *packet.Message) map[string]sink {
	return map[string]sink{
		"content-type":   textSink(&m.ContentType),
		"response-topic": textSink(&m.ResponseTopic),
		"correlation-data": func(p property) error {
			m.Correlation = []byte(p.value)
			return nil
		},
		"message-expiry-interval":  optionalSink(&m.Expiry, &m.HasExpiry),
		"payload-format-indicator": numberSink(&m.PayloadFormat, 1),
		"user-property":            userSink(&m.User),
	}
}

// parseUser reads KEY=VALUE.
func parseUser(s string) (packet.UserProperty, error) {
	k, v, ok := strings.Cut(s, "=")
	if !ok || k == "" {
		return packet.UserProperty{}, Expected("NAME=VALUE", s)
	}
	return packet.UserProperty{Key: k, Value: v}, nil
}
