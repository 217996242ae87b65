package serve

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
)

func TestWhyDoesNotBlameAClientForAnotherOfItsUser(t *testing.T) {
	t.Parallel()
	s := startWithDevices(t, 1)
	defer s.stop()
	s.ctl("user-add", values{"user": "home", "password": "secret", "kind": "app"})
	s.dial(0, "home", client.Options{ClientID: "good"})
	for range 5 {
		s.dial(0, "home", client.Options{ClientID: "bad"}).Close()
	}
	s.lists(nil, "user:home online unstable")
	isUnstable := func(answer json.RawMessage) string {
		return fmt.Sprint(strings.Contains(string(answer), "connection dropped"))
	}
	answers(s, "why", values{"client": "bad"}, "true", isUnstable)
	answers(s, "why", values{"client": "good"}, "false", isUnstable)
}
