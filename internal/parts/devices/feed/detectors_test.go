package feed

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

func TestAlarmsNeedNoHistory(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		n, _ := inprocess.Piped(t, broker.Options{SysInterval: -1})
		send := func(topic, payload string) {
			m := broker.Message{Topic: topic, Payload: []byte(payload), Retain: declared.IsTopic(topic)}
			if err := n.Broker.Publish(t.Context(), m); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
		}
		f := New(Options{Broker: n.Broker})
		f.kept.Store(&history.Settings{Except: []string{"private/#"}})
		expect := func(want string) {
			t.Helper()
			var got []string
			for _, v := range f.Alarms() {
				got = append(got, v.Topic)
			}
			slices.Sort(got)
			if strings.Join(got, " ") != want {
				t.Errorf("got alarms on %q, want %q", got, want)
			}
		}
		send("homeassistant/binary_sensor/attic/config", `{"stat_t":"attic","dev_cla":"smoke"}`)
		defer f.HearDetectors(t.Context())()
		time.Sleep(2 * time.Second)
		send("attic", "ON")
		send("homeassistant/binary_sensor/bath/config", `{"stat_t":"bath","dev_cla":"moisture"}`)
		send("bath", "ON")
		send("hall", `{"smoke":true}`)
		send("private/hall", `{"smoke":true}`)
		f.Follow([]string{"hall"}, nil)
		f.StopFollowing()
		expect("attic bath hall")
		send("attic", "OFF")
		send("bath", "")
		send("hall", `{"smoke":false}`)
		expect("")
	})
}

// BenchmarkSkim measures the work for a sampled message that is not about a detector.
func BenchmarkSkim(b *testing.B) {
	const payload = `{"battery":90,"humidity":48.2,"linkquality":120,"pressure":1013.2,"temperature":21.5,"voltage":3005}`
	f := New(Options{})
	wire := append([]byte{0x30, byte(8 + len(payload)), 0, 6}, "home/a"+payload...)
	var p packet.Publish
	if err := p.Parse(wire, 2, packet.V311); err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		f.skim("sensor", &p, nil)
	}
}
