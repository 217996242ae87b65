package bridge

import (
	"strings"
	"testing"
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
