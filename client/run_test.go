package client_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestLogsBriefConnections plays a server that closes a connection without a reason when another client uses the same
// identifier.
func TestLogsBriefConnections(t *testing.T) {
	for lasts, want := range map[time.Duration]int{time.Second: 1, time.Minute: 0} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			f, c, p := connectToFake(t, client.Options{ClientID: "twin", KeepAlive: -1, Log: logTo(&log)}, packet.Connack{})
			for range 7 {
				<-time.After(lasts)
				p.c.Close()
				p, _ = f.accept(packet.Connack{})
			}
			c.Close()
			if got := strings.Count(log.String(), "same client identifier"); got != want {
				t.Errorf("connections of %s: %d hints, want %d", lasts, got, want)
			}
		})
	}
}
