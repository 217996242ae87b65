//go:build unix

package stories

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A story has one event in each line. Times are in seconds, and a line that begins with # is a comment.
//
//	set queue=2 policy=refuse qos0 shared=sticky outbound=8000 filter    settings; filter is `subscribe: filter`
//	set bytes=12000 rate=10                                              queue.max_bytes; queue.min_rate, which is otherwise off
//	set unobserved                                                       without an observer, for which the broker keeps more
//	set disk=128                                                         128 MiB of disk and 64 MiB of memory; see scarce_test.go
//	set service                                                          the access rules answer late; see service_test.go
//	set track                                                            a rule tracks the topics t/1 and u; see outcomes_test.go
//	set track latest                                                     a message on u also replaces the waiting ones
//	a connect v3 keep=3 clean window=1 node=2                            keep is the session expiry, window the Receive Maximum
//	a connect will=t qos=1 retain delay=3
//	a sub t qos=1 nolocal rap rh=1                                       rap is Retain As Published, rh Retain Handling
//	a sub t qos=1 amid=t                                                 replaces it while client q publishes to t
//	a unsub t
//	a pub t qos=1 retain expiry=3 size=20000 times=3 empty
//	a pub t size=60000 properties                                        has its bytes in user properties; only with scarce room
//	a pub t; sub t; pub t                                                several packets in one write
//	a hold                                                               withholds its acknowledgements from now on
//	a ack one                                                            sends the oldest one; without one, all from now on
//	a ack late                                                           sends the PUBACKs that its earlier connections have withheld
//	a reject                                                             answers messages with an error code from now on, or ends that
//	a slow                                                               sends at most 160 acknowledgements a second from now on
//	a stall                                                              reads only while it waits for an answer
//	a read                                                               reads everything again
//	a disconnect will
//	a drop                                                               closes the connection without a DISCONNECT
//	a unlucky pub                                                        sends a pub, sub or connect while the service is down
//	deny a read t, allow a write t                                       changes the access rules
//	quota a queue=4 bytes=9000                                           the limits of a's queue; see quota_test.go
//	withdraw a t/+ one                                                   removes waiting messages; one: only the last, by position
//	disk full, disk free
//	wait 5
//	restart node=1, kill node=1 down=12                                  without node, all nodes
//
// A client that has something to send connects first if necessary, as it did the last time. Shapes ignore what they do
// not have. So any part of a story is a story, too.
type story []string

func (s story) String() string { return strings.Join(s, "\n") }

// words are a line, or one packet of a line.
type words []string

var vocabulary = strings.Fields(`queue bytes rate policy qos0 shared outbound filter unobserved v3 keep clean window node will qos retain
	delay nolocal rap rh amid expiry size properties times empty one late down disk service track latest`)

// operands is the number of words between each verb and its options.
var operands = map[string]int{
	"set": 0, "deny": 3, "allow": 3, "disk": 1, "wait": 1, "restart": 0, "kill": 0, "return": 0, "unlucky": 1, "quota": 1,
	"connect": 0, "sub": 1, "unsub": 1, "pub": 1, "hold": 0, "slow": 0, "stall": 0, "read": 0, "ack": 0, "disconnect": 0, "drop": 0,
	"withdraw": 2, "reject": 0,
}

// parse returns the client of a line, if it has one, and the parts between its semicolons.
func parse(line string) (client string, parts []words) {
	first, rest, _ := strings.Cut(line, " ")
	if _, verb := operands[first]; !verb {
		client = first
		line = rest
	}
	for part := range strings.SplitSeq(line, ";") {
		parts = append(parts, strings.Fields(part))
	}
	return client, parts
}

func format(client string, parts []words) string {
	var texts []string
	for _, w := range parts {
		texts = append(texts, strings.Join(w, " "))
	}
	return strings.TrimSpace(client + " " + strings.Join(texts, "; "))
}

// read returns the story in a file.
func read(text string) (s story, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		_, parts := parse(line)
		if slices.ContainsFunc(parts, func(w words) bool { return !w.valid() }) {
			return nil, fmt.Errorf("unknown or missing word in %q", line)
		}
		s = append(s, line)
	}
	return s, nil
}

func (w words) valid() bool {
	if len(w) == 0 {
		return false
	}
	n, known := operands[w[0]]
	return known && len(w) > n && !slices.ContainsFunc(w.options(), func(option string) bool {
		key, _, _ := strings.Cut(option, "=")
		return !slices.Contains(vocabulary, key)
	})
}

func (w words) options() words { return w[1+operands[w[0]]:] }

func (w words) has(option string) bool { return slices.Contains(w.options(), option) }

// text returns the value of an option, or "".
func (w words) text(key string) string {
	for _, option := range w.options() {
		if value, ok := strings.CutPrefix(option, key+"="); ok {
			return value
		}
	}
	return ""
}

func (w words) number(key string) int {
	n, _ := strconv.Atoi(w.text(key))
	return n
}

// settings returns the options of all lines that begin with set.
func (s story) settings() words {
	all := words{"set"}
	for _, line := range s {
		if _, parts := parse(line); parts[0][0] == "set" {
			all = append(all, parts[0].options()...)
		}
	}
	return all
}

func (s story) isScarce() bool { return s.settings().number("disk") > 0 }

// shrink returns a story from which no line, packet or option can be removed without making fails false.
func shrink(s story, fails func(story) bool) story {
	for before := ""; before != s.String(); {
		before = s.String()
		for n := max(len(s)/2, 1); n > 0; n /= 2 {
			for i := len(s) - n; i >= 0; i -= n {
				if shorter := slices.Delete(slices.Clone(s), i, i+n); fails(shorter) {
					s = shorter
				}
			}
		}
		for i := range s {
			for k := 0; k < len(simpler(s[i])); k++ {
				other := slices.Clone(s)
				other[i] = simpler(s[i])[k]
				if fails(other) {
					s = other
					k--
				}
			}
		}
	}
	return s
}

// simpler returns the line without each of its packets and options in turn.
func simpler(line string) (all []string) {
	client, parts := parse(line)
	for i, w := range parts {
		if len(parts) > 1 {
			all = append(all, format(client, slices.Delete(slices.Clone(parts), i, i+1)))
		}
		for k := len(w) - len(w.options()); k < len(w); k++ {
			other := slices.Clone(parts)
			other[i] = slices.Delete(slices.Clone(w), k, k+1)
			all = append(all, format(client, other))
		}
	}
	return all
}
