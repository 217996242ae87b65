package probe

import (
	"bytes"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/test/faulty"
)

// TestVersionIsFound checks that a server that closes MQTT 5 connections counts as healthy, and is probed with 3.1.1
// from then on.
func TestVersionIsFound(t *testing.T) {
	var newer atomic.Int64
	line := faulty.Server(t, startBroker(t, broker.Options{}), func(w *faulty.Wire, fromServer bool, b []byte) [][]byte {
		if !fromServer && bytes.Contains(b, []byte("MQTT\x05")) {
			newer.Add(1)
			w.Cut = true
			return nil
		}
		return [][]byte{b}
	})
	for _, kind := range []string{"connect", "roundtrip"} {
		newer.Store(0)
		p := compile(t, Check{Kind: kind, Target: line})
		for run := range 3 {
			if r := p.Run(t.Context(), Occasion{}); r.Class != OK || r.Version != "3.1.1" || newer.Load() != 1 {
				t.Errorf("%s, run %d: %v %s in %s, %d attempts with 5.0", kind, run, r.Class, r.Message, r.Version, newer.Load())
			}
		}
		if r := once(t, Check{Kind: kind, Target: line, Version: "5.0"}); r.Class == OK {
			t.Errorf("%s: 5.0, and %s spoken", kind, r.Version)
		}
	}
}
