// Package dialect recognizes the topic prefixes with which EMQX extends MQTT. Myelin refuses them, and the log and
// `myelin ctl why` suggest alternatives. It also recognizes filters in the syntax of other programs; see protecting.go.
package dialect

import "strings"

// Prefix is the beginning of a topic or a filter that has a meaning in EMQX.
type Prefix uint8

// The prefixes. The broker has bits for seven of them.
const (
	Delayed   Prefix = iota // $delayed/SECONDS/TOPIC
	Queue                   // $queue/FILTER, or $queue/NAME/FILTER
	OldQueue                // $q/FILTER
	Stream                  // $stream/NAME/FILTER
	OldStream               // $s/TIME/FILTER
	Exclusive               // $exclusive/FILTER
	Events                  // $events/NAME
)

// Means reports whether name has a prefix of EMQX, followed by a topic or filter for which wanted returns true.
func Means(name string, wanted func(string) bool) bool {
	p, ok := PrefixOf(name)
	if !ok {
		return false
	}
	rest := strings.TrimPrefix(name, p.String())
	_, afterLevel, _ := strings.Cut(rest, "/")
	direct := p == Queue || p == OldQueue || p == Exclusive
	named := p == Queue || p == Delayed || p == Stream || p == OldStream
	return (direct && wanted(rest)) || (named && wanted(afterLevel))
}

// PrefixOf returns the prefix of a topic or a filter. It does not allocate.
func PrefixOf[T string | []byte](name T) (p Prefix, ok bool) {
	if len(name) == 0 || name[0] != '$' {
		return 0, false
	}
	for p := range Events + 1 {
		if s := p.String(); len(name) >= len(s) && string(name[:len(s)]) == s {
			return p, true
		}
	}
	return 0, false
}

// String returns the prefix as clients write it.
func (p Prefix) String() string {
	return [...]string{"$delayed/", "$queue/", "$q/", "$stream/", "$s/", "$exclusive/", "$events/"}[p]
}

// Advice tells the user how to get the effect of the prefix in Myelin.
func (p Prefix) Advice() string {
	switch p {
	case Delayed:
		return "publish to the topic itself when the message is due, from a timer in the program; only a will can have a delay"
	case Queue, OldQueue:
		return "subscribe to $share/GROUP/FILTER, with the same group in all clients that share the work"
	case Stream, OldStream:
		return "subscribe to the filter itself for new messages, and read earlier ones from the history"
	case Exclusive:
		return "subscribe to $share/GROUP/FILTER, which gives each message to one client; to admit only one, use access rules"
	}
	return "set sys.clients, and subscribe to $SYS/clients/+ to learn who is online; `myelin ctl tap` shows other events"
}
