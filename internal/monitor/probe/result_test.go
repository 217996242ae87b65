package probe

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestResultsSurviveJSON(t *testing.T) {
	at := time.Date(2026, 12, 17, 10, 0, 0, 123456789, time.UTC)
	code := uint8(0x87)
	want := Result{Probe: "heater", Kind: "roundtrip", Location: "cellar", Run: 7, Scheduled: at,
		Start: at.Add(time.Millisecond), Target: "mqtt://h:1883",
		Spans: []Span{{DNS, 0, time.Millisecond}, {Connect, 2 * time.Millisecond, 3 * time.Millisecond}},
		Class: FailRefused, Phase: Subscribe, Message: "SUBACK: Not authorized", Code: &code,
		CertificateEnd: at.AddDate(1, 0, 0), Values: map[string]float64{"t": 21.5},
		Packets: []Packet{{At: time.Millisecond, Conn: 1, Sent: true, Size: 20, Text: "CONNECT"}}}
	b, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	var got Result
	if err := json.Unmarshal(b, &got); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("decoding %s (-want +got):\n%s", b, d)
	}
	if d, ok := got.Took(Connect); !ok || d != 3*time.Millisecond {
		t.Errorf("connect took %v, %v", d, ok)
	}
	if _, ok := got.Took(Subscribe); ok {
		t.Error("a phase that failed has a duration")
	}
}

func TestEveryPhaseAndClassHasAName(t *testing.T) {
	for p := range Phases {
		b, err := p.MarshalText()
		var q Phase
		if err != nil || q.UnmarshalText(b) != nil || q != p {
			t.Errorf("phase %d: %q gives %v", uint8(p), b, q)
		}
	}
	for c := range Classes {
		b, err := c.MarshalText()
		var d Class
		if err != nil || d.UnmarshalText(b) != nil || d != c {
			t.Errorf("class %d: %q gives %v", uint8(c), b, d)
		}
	}
	if new(Phase).UnmarshalText([]byte("lunch")) == nil || new(Class).UnmarshalText([]byte("lunch")) == nil {
		t.Error("a name that there is not was taken")
	}
}
