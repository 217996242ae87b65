// Package dialect recognizes the topic prefixes with which EMQX extends MQTT. Myelin treats them as ordinary topic
// levels, so the log and `myelin ctl why` suggest alternatives.
package dialect

import "strings"

// Prefix is the beginning of a topic or a filter that has a meaning in EMQX.
type Prefix uint8

// The prefixes.
const (
	Delayed   Prefix = iota // $delayed/SECONDS/TOPIC
	Queue                   // $queue/FILTER
	Exclusive               // $exclusive/FILTER
	Events                  // $events/NAME
)

// Meant returns the topic or filter that follows the EMQX prefix in name. It returns "" if name has no such prefix, or
// if the prefix is Events.
func Meant(name string) string {
	p, ok := PrefixOf(name)
	if !ok || p == Events {
		return ""
	}
	rest := strings.TrimPrefix(name, p.String())
	if p == Delayed {
		_, rest, _ = strings.Cut(rest, "/")
	}
	return rest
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
	return [...]string{"$delayed/", "$queue/", "$exclusive/", "$events/"}[p]
}

// Advice tells the user how to get the effect of the prefix in Myelin.
func (p Prefix) Advice() string {
	switch p {
	case Delayed:
		return "publish to the topic itself when the message is due, from a timer in the program; only a will can have a delay"
	case Queue:
		return "subscribe to $share/GROUP/FILTER, with the same group in all clients that share the work"
	case Exclusive:
		return "subscribe to $share/GROUP/FILTER, which gives each message to one client; to admit only one, use access rules"
	}
	return "set sys.clients, and subscribe to $SYS/clients/+ to learn who is online; `myelin ctl tap` shows other events"
}
