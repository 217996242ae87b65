//go:build unix

package stories

import (
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

// TestHungViewersReturn lets many viewers return to stored pictures, and hang. Together the pictures exceed the memory.
func TestHungViewersReturn(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	cases := []struct {
		name   string
		on     shape
		topics int
		end    string
	}{
		{"one picture", onDisk, 1, "kill"},
		{"own pictures", onDisk, viewers, "kill"},
		{"own pictures in flight", onDisk, viewers, "restart"},
		{"own pictures in a cluster", inCluster, viewers, "restart"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			if c.topics > 1 {
				need.Long(t)
			}
			if f := play(t, c.on, storyOfReturn(c.topics, c.end)); f != nil {
				t.Errorf("%s\n%s", f.kind, f.text)
			}
		})
	}
}

const viewers = 40

// storyOfReturn returns a story in which the viewers divide so many topics. end is the line that stops the broker.
func storyOfReturn(topics int, end string) story {
	s := story{"set disk=512 unobserved", "camera connect"}
	for i := range viewers {
		viewer := fmt.Sprint("viewer", i)
		s = append(s, viewer+" connect keep=3600", fmt.Sprint(viewer, " sub picture/", i%topics, " qos=1"), viewer+" hold")
	}
	for i := range topics {
		s = append(s, fmt.Sprint("camera pub picture/", i, " qos=1 size=1048576 times=2"))
	}
	s = append(s, end)
	for i := range viewers {
		s = append(s, fmt.Sprint("viewer", i, " drop"))
	}
	// The broker may be busy until it has disconnected the viewers. It then measures its memory only every two seconds.
	return append(s, "return", "wait 5", "sensor connect")
}
