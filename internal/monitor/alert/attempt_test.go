package alert

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

func TestSilenceStopsQueuedMessages(t *testing.T) {
	for name, x := range map[string]struct {
		isDown, recovers bool
		afterwards       string
	}{
		"group_wait":           {afterwards: "firing p"},
		"retry":                {isDown: true, afterwards: "firing p"},
		"ends in the meantime": {recovers: true},
	} {
		t.Run(name, func(t *testing.T) {
			l := &summaryNotifier{down: x.isDown}
			withFleet(t, l, func(t *testing.T, w fleet) {
				w.fails("p")
				if x.isDown {
					time.Sleep(time.Minute)
				}
				w.silence(time.Hour)
				l.setDown(false)
				time.Sleep(30 * time.Minute)
				if x.recovers {
					w.works("p")
				}
				time.Sleep(29 * time.Minute)
				if got := l.take(); got != "" {
					t.Errorf("in the silence: got %q, want nothing", got)
				}
				time.Sleep(3 * time.Hour)
				if got := l.take(); got != x.afterwards {
					t.Errorf("after the silence: got %q, want %q", got, x.afterwards)
				}
			})
		})
	}
}

func TestSilenceLetsIncidentsEnd(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		w.finds(cellarLeak)
		p.after(time.Minute)
		w.finds(hallSmoke, cellarLeak)
		w.silence(time.Hour)
		p.expect(t, "the smoke is silenced")
		w.finds()
		p.expect(t, "both end", "-"+cellarKey)
	})
}

func TestFailureOfAReceiverIsKept(t *testing.T) {
	withPager(t, func(t *testing.T, w fleet, p *pager) {
		p.refuses(unreachable)
		w.fails("p")
		first := time.Now().Add(usualWait)
		p.after(time.Minute)
		w.stop()
		w.start()
		if got := w.e.Failures()["ops"]; got.Error != "no connection" || !got.Since.Equal(first) {
			t.Errorf("got %+v, want no connection since %v", got, first)
		}
		p.refuses(nil)
		p.after(time.Hour)
		if got := w.e.Failures(); len(got) > 0 {
			t.Errorf("after a success: got %+v, want none", got)
		}
	})
}

func TestHomeAssistantWakesPhones(t *testing.T) {
	var got struct{ Data json.RawMessage }
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		got.Data = nil
		if err := json.NewDecoder(r.Body).Decode(&got); err != nil {
			t.Error(err)
		}
	}))
	defer s.Close()
	const (
		urgent = `{"priority":"high","ttl":0}`
		loud   = `{"channel":"alarm_stream","priority":"high",` +
			`"push":{"interruption-level":"critical","sound":{"critical":1,"name":"default","volume":1}},"ttl":0}`
	)
	smoke := aboutValues(Firing, hallSmoke)
	warning := aboutValues(Firing, freezers(1)...)
	warning.Severity = "warning"
	for _, x := range []struct {
		path string
		ms   []Message
		want string
	}{
		{"services/notify/mobile_app_pixel", append(deadPlugs(1), smoke), loud},
		{"services/notify/notify", []Message{smoke}, loud},
		{"services/notify/notify", deadPlugs(1), urgent},
		{"services/notify/notify", []Message{warning}, ""},
		{"services/notify/notify", []Message{smoke, aboutValues(Resolved, hallSmoke)}, ""},
		{"services/notify/pushover", []Message{smoke}, ""},
		{"services/persistent_notification/create", []Message{smoke}, ""},
		{"webhook/id", []Message{smoke}, ""},
	} {
		w := open(t, HomeAssistant{URL: secret.Value{Text: s.URL + "/api/" + x.path}, Token: secret.Value{Text: "t"}})
		if err := w.Send(t.Context(), x.ms); err != nil || string(got.Data) != x.want {
			t.Errorf("%s, %s: got %s and %v, want %s", x.path, Title(x.ms), got.Data, err, x.want)
		}
	}
}
