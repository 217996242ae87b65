package alert

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/test/port"
)

func TestSendTest(t *testing.T) {
	pager, events := pagerDutyServer(t)
	if err := SendTest(t.Context(), open(t, PagerDuty{Key: secret.Value{Text: "k"}, URL: pager})); err != nil ||
		strings.Join(*events, ", ") != "trigger myelin/test/monitor, resolve myelin/test/monitor" {
		t.Errorf("PagerDuty got %q, %v", *events, err)
	}
	topic, text := ntfyServer(t)
	if err := SendTest(t.Context(), open(t, Ntfy{URL: secret.Value{Text: topic}})); err != nil ||
		!strings.HasPrefix(*text, "WARNING: monitor (test)\nthis is a test") {
		t.Errorf("ntfy got %q, %v", *text, err)
	}
	mails := startMailServer(t, &mailServer{})
	if err := SendTest(t.Context(), open(t, Email{
		Server: mails.address, From: "m@example.org", To: []string{"ops@example.org"},
	})); err != nil || mails.recipients() != "ops@example.org" {
		t.Errorf("there is not one mail: %v", err)
	}
	address, retained := startBroker(t, broker.Options{})
	if err := SendTest(t.Context(), open(t, MQTT{URL: address})); err != nil || retained() != "myelin/alerts/test/monitor resolved" {
		t.Errorf("the broker has %q, %v", retained(), err)
	}
	s := &alertmanagerServer{ends: map[string]time.Time{}}
	web := port.Serve(t, s)
	if err := SendTest(t.Context(), open(t, Alertmanager{URL: secret.Value{Text: web.URL}})); err != nil ||
		s.firing(0) != "monitor warning" || s.firing(10*time.Minute) != "" {
		t.Errorf("Alertmanager has %v, %v", s.ends, err)
	}
	web.Close()
	if SendTest(t.Context(), open(t, Alertmanager{URL: secret.Value{Text: web.URL}})) == nil {
		t.Error("a server that is away is no error")
	}
}
