package bridge

import (
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// topicsBefore returns the sorted topics of the messages before the one with the payload "end".
func (in inbox) topicsBefore() string {
	var all []string
	for m := in.next(); string(m.Payload) != "end"; m = in.next() {
		all = append(all, m.Topic)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestAnEditCopiesWhatItAddsOrRenames(t *testing.T) {
	eachProtocol(t, func(t *testing.T, edge, hub site, o Settings) {
		for _, name := range []string{"a/1", "a/2", "b/1"} {
			edge.retain("here/"+name, 1, "state")
			hub.retain("there/"+name, 1, "state")
		}
		outgoing := hub.watch("copy/#")
		incoming := edge.watch("copy/#")
		for _, step := range []struct {
			what, filter, prefix, except string
			retain                       bool
			wantOut, wantIn              string
		}{
			{"the start", "a/#", "x/", "a/2", false, "", "copy/x/a/1"},
			{"retain", "a/#", "x/", "a/2", true, "copy/x/a/1", ""},
			{"another prefix", "a/#", "y/", "a/2", true, "copy/y/a/1", "copy/y/a/1"},
			{"another exception", "a/#", "y/", "c", true, "copy/y/a/2", "copy/y/a/2"},
			{"a wider filter", "#", "y/", "c", true, "copy/y/b/1", "copy/y/b/1"},
			{"a restart", "#", "y/", "c", true, "", ""},
			{"a narrower filter", "a/#", "y/", "c", true, "", ""},
		} {
			o.Out = []Rule{{Local: "here/" + step.filter, Remote: "copy/" + step.prefix + step.filter}}
			o.In = []Rule{{Remote: "there/" + step.filter, Local: "copy/" + step.prefix + step.filter}}
			o.Except = []string{"here/" + step.except, "copy/+/" + step.except}
			l := edge.bridge(o, hub.url, func(o *Settings) { o.Retain = step.retain })
			stop := run(t, l)
			edge.publish("here/a/end", 1, "end")
			hub.publish("there/a/end", 1, "end")
			if got := outgoing.topicsBefore(); got != step.wantOut {
				t.Errorf("after %s the far end got %q, want %q", step.what, got, step.wantOut)
			}
			if got := incoming.topicsBefore(); got != step.wantIn {
				t.Errorf("after %s this broker got %q, want %q", step.what, got, step.wantIn)
			}
			wait.Until(t, "all messages are acknowledged", func() bool {
				far, _ := hub.Session("here.b")
				return far.Inflight+far.Queued+l.set.Statuses()[0].Backlog == 0
			})
			stop()
		}
	})
}
