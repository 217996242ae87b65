package acl

import "testing"

// TestDefaultListenerKeepsItsName: the default listeners were on 127.0.0.1 before they were on localhost, and rules
// name them so.
func TestDefaultListenerKeepsItsName(t *testing.T) {
	for _, x := range []struct {
		when, listener string
		want           bool
	}{
		{`listener == "ws://127.0.0.1:8083/mqtt"`, "ws://localhost:8083/mqtt", true},
		{`listener == "ws://127.0.0.1:8083/mqtt"`, "tcp://localhost:1883", false},
		{`listener == "ws://127.0.0.1:8083/mqtt"`, "ws://127.0.0.1:8083/mqtt", true},
		{`listener == "ws://localhost:8083/mqtt"`, "ws://localhost:8083/mqtt", true},
		{`listener in ["ws://localhost:8083/mqtt", "tcp://127.0.0.1:1884"]`, "ws://localhost:8083/mqtt", true},
	} {
		c, err := newCondition(x.when)
		if err != nil {
			t.Fatal(err)
		}
		f := newFacts()
		f.set(&Query{Listener: x.listener})
		if got := c.holds(f, true); got != x.want || f.env["listener"] != x.listener {
			t.Errorf("%s for %s: %t, and then %v", x.when, x.listener, got, f.env["listener"])
		}
	}
}
