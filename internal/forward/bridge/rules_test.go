package bridge

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/topic"
)

func TestCheck(t *testing.T) {
	for want, o := range map[string]Leaf{
		"leaf.join":        {Join: []string{"gopher://a"}},
		"credentials":      {Join: []string{"mqtt://anna:secret@a"}},
		"leaf.name":        {Name: "a#"},
		"leaf.prefix":      {Prefix: "oslo"},
		"leaf.state_topic": {StateTopic: "+"},
		"leaf.out":         {Out: []string{"#/a"}},
		"shared":           {In: []string{"$share/g/a"}},
		"overlap":          {In: []string{"a/+", "+/b"}},
		"comma":            {Out: []string{"a/b,c/#"}},
	} {
		if err := o.Check(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestCompareAgreesWithMatch(t *testing.T) {
	filters := strings.Fields("# + a b a/# a/+ +/b +/+ a/b a/b/# $x/# $x/b")
	for _, a := range filters {
		for _, b := range filters {
			overlap, covers := false, true
			for _, name := range strings.Fields("a b c a/b a/c c/b c/c a/b/c a/c/c $x $x/b") {
				if topic.Match(b, name) {
					overlap, covers = overlap || topic.Match(a, name), covers && topic.Match(a, name)
				}
			}
			if o, c := compare(a, b); o != overlap || c != covers {
				t.Errorf("compare(%q, %q) = %v, %v", a, b, o, c)
			}
		}
	}
}
