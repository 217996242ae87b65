package broker

import (
	"strings"
	"testing"
)

// TestOptionErrors checks that all errors in the options are reported, always in the same order.
func TestOptionErrors(t *testing.T) {
	t.Parallel()
	o := Options{NoListeners: true, TopicAliasMaximum: -5, TopicAliasOutbound: -2,
		Retain: RetainOptions{MaxMessages: -1, MaxBytes: -1}, Shared: 99,
		Queue: QueueOptions{MaxMessages: -7, MaxBytes: -2, Policy: 9}, Loops: -1, MaxConnections: -1,
		ConnectTimeout: -1, MaxSubscriptions: -1}
	_, err := New(o)
	if err == nil {
		t.Fatal("New accepted invalid options, want an error")
	}
	for _, name := range []string{"TopicAliasMaximum", "TopicAliasOutbound", "Retain.MaxMessages", "Retain.MaxBytes",
		"Shared", "Queue.MaxMessages",
		"Queue.MaxBytes", "Queue.Policy", "Loops", "MaxConnections", "ConnectTimeout", "MaxSubscriptions"} {
		if !strings.Contains(err.Error(), name) {
			t.Errorf("%s is not named", name)
		}
	}
	for range 20 {
		if _, again := New(o); again.Error() != err.Error() {
			t.Fatalf("another order: %v", again)
		}
	}
}
