//go:build machine

package machine

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestPowerCuts kills the emulator under load, which loses all that the guest's kernel has not written. The guest
// prints "acknowledged KIND NAME" for each message and user, and at the end "kept PLACE NAME" for all that it finds.
func TestPowerCuts(t *testing.T) {
	g := newGuest(t, "power")
	g.boot("prepare")
	acknowledged := map[string][]string{}
	for cut := range 10 {
		counts := map[string]int{}
		g.bootAndWatch("load", func(line string) bool {
			words := strings.Fields(line)
			if len(words) != 3 || words[0] != "acknowledged" {
				return false
			}
			kind := words[1]
			acknowledged[kind] = append(acknowledged[kind], words[2])
			counts[kind]++
			// The cut follows the acknowledgement of a user and of a message in turn.
			lastKind := []string{"user", "message"}[cut%2]
			return kind == lastKind && counts["user"] >= 2 && counts["message"] >= 300+37*cut
		})
	}
	kept := map[string]map[string]int{"queue": {}, "retained": {}, "history": {}, "users": {}}
	g.bootAndWatch("list", func(line string) bool {
		words := strings.Fields(line)
		if len(words) == 3 && words[0] == "kept" {
			kept[words[1]][words[2]]++
		}
		return false
	})
	for _, place := range slices.Sorted(maps.Keys(kept)) {
		names := acknowledged["message"]
		if place == "users" {
			names = acknowledged["user"]
		}
		wrong := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return kept[place][name] == 1 })
		if len(wrong) > 0 {
			t.Errorf("%s: %s is there %d times, want once; %d are wrong in all", place, wrong[0], kept[place][wrong[0]], len(wrong))
		}
		t.Logf("%s: %d acknowledged, %d kept", place, len(names), len(kept[place]))
	}
}

func TestService(t *testing.T) {
	g := newGuest(t, "service")
	g.boot("set_up")
	g.boot("after_reboot")
}

func TestUpgrade(t *testing.T) {
	newGuest(t, "upgrade").boot("upgrade")
}

func TestMoveIntoService(t *testing.T) {
	newGuest(t, "move").boot("move")
}

func TestRaspberryPi(t *testing.T) {
	g := newGuest(t, "pi")
	g.clock = time.Now().AddDate(0, -5, 0)
	g.boot("first_day")
	g.clock = time.Now().AddDate(0, -7, 0)
	g.boot("after_an_outage")
	g.clock = time.Time{}
	g.boot("with_the_right_time")
}

func TestSmallMachine(t *testing.T) {
	newGuest(t, "small").boot("small")
}

func TestCompose(t *testing.T) {
	newGuest(t, "compose").boot("compose")
}

var connections = flag.Int("connections", 2000, "how many connections TestCrowd holds")

func TestCrowd(t *testing.T) {
	g := newGuest(t, "crowd")
	g.setting = fmt.Sprint("CONNECTIONS=", *connections)
	g.memory += *connections * 13 / 1024 // most is for the kernel's two sockets
	g.limit += time.Duration(*connections) * 10 * time.Millisecond
	// A shutdown would spend minutes on closing the sockets of the clients.
	g.bootAndWatch("crowd", func(line string) bool { return line == "the crowd has left" })
}
