package web

import (
	"encoding/xml"
	"io"
	"strings"
	"testing"
	"time"
)

func TestStatusVerdict(t *testing.T) {
	for states, want := range map[string]string{
		"":                                "No services are listed.",
		StatusWorks:                       "The service is operational.",
		StatusFails:                       "The service has problems.",
		StatusWorks + "," + StatusWorks:   "All services are operational.",
		StatusWorks + "," + StatusFails:   "1 of 2 services has problems.",
		StatusFails + "," + StatusFails:   "All services have problems.",
		StatusWorks + "," + StatusUnknown: "No known problems.",
		StatusUnknown:                     "No current data.",
	} {
		var p StatusPage
		for _, state := range strings.FieldsFunc(states, func(r rune) bool { return r == ',' }) {
			p.Groups = append(p.Groups, StatusGroup{Services: []StatusService{{State: state}}})
		}
		if got := p.Verdict(); got != want {
			t.Errorf("%q: got %q, want %q", states, got, want)
		}
	}
}

func TestStatusBars(t *testing.T) {
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	s := StatusService{State: StatusFails, Days: []float64{-1, 100, 100, 99.5, 100, 50, 100, 100, 100, 100, 100, 70}}
	var got []string
	for _, b := range bars(s, now) {
		got = append(got, b.Class+" "+b.Text)
	}
	want := "calm |bad 12 Dec: 99.50 % available|calm |bad 14 Dec: 50.0 % available|calm |calm |now 20 Dec: 70.0 % available"
	if x := strings.Join(got, "|"); x != want {
		t.Errorf("got  %s\nwant %s", x, want)
	}
}

func TestPercentNeverRoundsUp(t *testing.T) {
	for p, want := range map[float64]string{
		100: "100 %", 99.99999: "99.999 %", 99.996: "99.996 %", 99.989: "99.98 %", 50.26: "50.2 %", 0: "0 %",
	} {
		if got := percent(p); got != want {
			t.Errorf("%v is %q, want %q", p, got, want)
		}
	}
}

// TestBadge: a badge is valid XML whatever its text is.
func TestBadge(t *testing.T) {
	for _, label := range []string{"Bills", `<script>alert("1")</script>&`, "a\x00\x1b\u202eb\xff", strings.Repeat("long ", 20000), "配電"} {
		text := string(Badge(label, "works", StatusWorks))
		if len(text) > 2000 || strings.Contains(text, "<script") || strings.ContainsRune(text, '\u202e') {
			t.Errorf("the badge of %.40q is %.300s", label, text)
		}
		for d := xml.NewDecoder(strings.NewReader(text)); ; {
			if _, err := d.Token(); err == io.EOF {
				break
			} else if err != nil {
				t.Errorf("the badge of %.40q: %v", label, err)
				break
			}
		}
	}
}
