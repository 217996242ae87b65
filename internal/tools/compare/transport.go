package compare

import (
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/packet"
)

// Guarantee is what a transport promises when a connection breaks.
type Guarantee uint8

// The guarantees.
const (
	AtMostOnce  Guarantee = iota // a message can be lost
	AtLeastOnce                  // a message can be repeated
	ExactlyOnce
)

// String returns for example "at least once".
func (g Guarantee) String() string {
	return [...]string{"at most once", "at least once", "exactly once"}[g]
}

// MarshalText implements encoding.TextMarshaler.
func (g Guarantee) MarshalText() ([]byte, error) { return []byte(g.String()), nil }

// Transport is a way to carry the messages of a job.
type Transport struct {
	Name      string
	About     string // one line for the help
	Guarantee Guarantee
	version   packet.Version // of MQTT, or 0
	qos       packet.QoS
	aliases   bool
	web       web
}

// web is a way to use HTTP.
type web uint8

const (
	request    web = iota + 1 // a request for each message, on a kept connection
	requestNew                // a request for each message, on a connection of its own
	request2                  // a request for each message over HTTP/2
	longPoll                  // a request that the server answers when it has a command
	events                    // one response without end, of server-sent events
)

// Transports returns all transports, ordered by their guarantees.
func Transports() (all []Transport) {
	for qos := packet.QoS(0); qos <= 2; qos++ {
		g := Guarantee(qos)
		all = append(all,
			Transport{Name: fmt.Sprintf("mqtt3-qos%d", qos), About: fmt.Sprintf("MQTT 3.1.1, QoS %d", qos), Guarantee: g,
				version: packet.V311, qos: qos},
			Transport{Name: fmt.Sprintf("mqtt5-qos%d", qos), About: fmt.Sprintf("MQTT 5.0, QoS %d", qos), Guarantee: g,
				version: packet.V5, qos: qos},
			Transport{Name: fmt.Sprintf("alias-qos%d", qos), About: fmt.Sprintf("MQTT 5.0, QoS %d, topic aliases", qos),
				Guarantee: g, version: packet.V5, qos: qos, aliases: true})
		if g == AtLeastOnce {
			all = append(all,
				Transport{Name: "http1", About: "HTTP/1.1, one request per message", Guarantee: g, web: request},
				Transport{Name: "http1-new", About: "the same, with a new connection per request", Guarantee: g, web: requestNew},
				Transport{Name: "http2", About: "HTTP/2, one request per message", Guarantee: g, web: request2},
				Transport{Name: "long-poll", About: "HTTP/1.1, a request that waits for the next command", Guarantee: g, web: longPoll},
				Transport{Name: "events", About: "HTTP/1.1, server-sent events", Guarantee: g, web: events})
		}
	}
	return all
}

// FindTransports returns the transports whose names begin with one of the prefixes, or all transports if prefixes is
// empty.
func FindTransports(prefixes []string) ([]Transport, error) {
	return find("transport", Transports(), func(t Transport) string { return t.Name }, prefixes, strings.HasPrefix)
}

// find returns the items whose names match one of the words, or all items if words is empty. A word that matches
// nothing causes an error with a suggestion.
func find[T any](kind string, all []T, name func(T) string, words []string, match func(name, word string) bool) (found []T, err error) {
	var names []string
	for _, item := range all {
		names = append(names, name(item))
		if len(words) == 0 || slices.ContainsFunc(words, func(word string) bool { return match(name(item), word) }) {
			found = append(found, item)
		}
	}
	for _, word := range words {
		if word == "" || !slices.ContainsFunc(names, func(name string) bool { return match(name, word) }) {
			hint := fault.Suggest(word, names, "the names are "+strings.Join(names, ", "))
			return nil, fault.WithHint(fmt.Errorf("unknown %s %q", kind, word), hint)
		}
	}
	return found, nil
}
