package incidents

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

// notifiers are the kinds of notifiers, in the order of the stories.
var notifiers = []string{"webhook", "slack", "ntfy", "pagerduty", "alertmanager", "email", "mqtt", "command"}

// delivery is a notification as a receiver got it.
type delivery struct {
	notifier string
	step     int // the step in which it arrived, from 1
	alerts   int // how many it reports
	fields   []field
}

// field is a part of a delivery as people see it.
type field struct{ name, text string }

// record keeps a delivery for the story.
func (s *stage) record(notifier string, alerts int, fields ...field) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received = append(s.received, delivery{notifier, len(s.steps), alerts, fields})
	s.changed.Broadcast()
}

// alertsIn counts the alerts in the text of a notification. Each has one paragraph.
func alertsIn(text string) int { return 1 + strings.Count(text, "\n\n") }

// notify starts a receiver for each kind of notifier, and returns the section notify of a monitor's file that leads to
// them.
func (s *stage) notify() string {
	s.t.Helper()
	mux := http.NewServeMux()
	handle := func(path string, f func(h http.Header, body []byte) error) {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err == nil {
				err = f(r.Header, body)
			}
			if err != nil {
				s.t.Errorf("%s got what it does not understand: %v\n%s", path, err, body)
			}
		})
	}
	handle("/webhook", s.webhook)
	handle("/slack", s.slack)
	handle("/ntfy", s.ntfy)
	handle("/pagerduty", s.pagerDuty)
	handle("/alertmanager/api/v2/alerts", (&alertmanager{s: s, known: map[string]string{}}).post)
	handle("/command", s.command)
	web := httptest.NewServer(mux)
	s.t.Cleanup(web.Close)
	s.names = append(s.names, web.URL, "http://receivers")
	return fmt.Sprintf(`
group_wait: %[6]v
notify:
  - {name: webhook, webhook: {url: "%[1]s/webhook"}}
  - {name: slack, slack: {url: "%[1]s/slack"}}
  - {name: ntfy, ntfy: {url: "%[1]s/ntfy"}}
  - {name: pagerduty, pagerduty: {url: "%[1]s/pagerduty", key: k}}
  - {name: alertmanager, alertmanager: {url: "%[1]s/alertmanager"}}
  - {name: email, email: {server: "%[2]s", from: monitor@example.org, to: [oncall@example.org]}}
  - {name: mqtt, mqtt: {url: "%[3]s"}}
  - {name: command, command: {run: [env, "%[4]s=%[1]s/command", "%[5]s"]}}
`, web.URL, s.mailServer(), s.alertBroker(), commandURL, os.Args[0], s.groupWait)
}

// message is what webhooks, commands and subscribers receive about an alert.
type message struct {
	State, Rule, Probe, Severity, Summary, Cause string
	Since, At                                    time.Time
	Last                                         *struct{ Class, Phase, Message, Hint string }
}

// line formats a message as one line.
func (m *message) line() string {
	all := fmt.Sprintf("%s %s: %s of %s", m.Severity, m.State, m.Rule, m.Probe)
	if m.Last != nil && m.Last.Class != "ok" {
		all += fmt.Sprintf(", failed in phase %s", m.Last.Phase)
	}
	return all
}

// notification is the body of webhooks and commands.
type notification struct {
	Title, Text string
	Messages    []message
}

func (t *notification) fields() []field {
	all := []field{{"title", t.Title}, {"text", t.Text}}
	for i := range t.Messages {
		all = append(all, field{"message", t.Messages[i].line()})
	}
	return all
}

func (s *stage) webhook(_ http.Header, body []byte) error {
	var x notification
	err := json.Unmarshal(body, &x)
	s.record("webhook", len(x.Messages), x.fields()...)
	return err
}

// slack shows a text as Slack does, which reads mentions and links between < and >.
func (s *stage) slack(_ http.Header, body []byte) error {
	var x struct{ Text string }
	err := json.Unmarshal(body, &x)
	if strings.ContainsAny(x.Text, "<>") {
		err = errors.New("it has a mention or a link")
	}
	title, text, _ := strings.Cut(html.UnescapeString(x.Text), "\n")
	s.record("slack", alertsIn(text), field{"title", title}, field{"text", text})
	return err
}

func (s *stage) ntfy(h http.Header, body []byte) error {
	s.record("ntfy", alertsIn(string(body)), field{"title", h.Get("Title")}, field{"priority", h.Get("Priority")},
		field{"tags", h.Get("Tags")}, field{"text", string(body)})
	return nil
}

func (s *stage) pagerDuty(_ http.Header, body []byte) error {
	var x struct {
		Action  string `json:"event_action"`
		Key     string `json:"dedup_key"`
		Payload struct {
			Summary, Source, Severity string
			Details                   struct{ Text string } `json:"custom_details"`
		}
	}
	err := json.Unmarshal(body, &x)
	p := x.Payload
	s.record("pagerduty", 1, field{"event", x.Action + " " + x.Key}, field{"title", p.Summary},
		field{"severity", p.Severity}, field{"source", p.Source}, field{"text", p.Details.Text})
	return err
}

// alertmanager is an Alertmanager, which receives the same alerts repeatedly.
type alertmanager struct {
	s     *stage
	known map[string]string // whether it fires, by the labels of an alert
}

func (a *alertmanager) post(_ http.Header, body []byte) error {
	var all []struct {
		Labels, Annotations map[string]string
		EndsAt              time.Time
	}
	err := json.Unmarshal(body, &all)
	for _, x := range all {
		state := "firing"
		if !x.EndsAt.After(time.Now()) {
			state = "resolved"
		}
		var labels []string
		for k, v := range x.Labels {
			labels = append(labels, k+"="+v)
		}
		slices.Sort(labels)
		key := strings.Join(labels, " ")
		text := x.Annotations["description"]
		a.s.mu.Lock()
		repeated := a.known[key] == state && !strings.Contains(text, ", CHANGED: ")
		if a.known[key] == "" && strings.HasPrefix(text, "STILL ") {
			repeated = true // the repetition of each minute has overtaken the first notification, which waits for its group
		} else {
			a.known[key] = state
		}
		a.s.mu.Unlock()
		if !repeated {
			a.s.record("alertmanager", 1, field{"alert", state + " " + key}, field{"summary", x.Annotations["summary"]},
				field{"text", text})
		}
	}
	return err
}

// alertBroker starts a broker to which alerts are published, and returns its URL.
func (s *stage) alertBroker() string {
	s.t.Helper()
	listening := make(chan struct{})
	b, err := broker.New(broker.Options{
		Listeners: []broker.Listener{{URL: "tcp://127.0.0.1:0"}}, Logger: slog.New(slog.DiscardHandler),
		Events: broker.Events{Started: func() { close(listening) }},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	over := make(chan error, 1)
	go func() { over <- b.Serve(context.Background()) }()
	s.t.Cleanup(func() {
		b.Close()
		<-over
	})
	<-listening
	_, err = b.Subscribe("#", broker.SubscribeOptions{}, func(m *broker.Message) {
		var x message
		if err := json.Unmarshal(m.Payload, &x); err != nil {
			s.t.Errorf("an alert over MQTT: %v\n%s", err, m.Payload)
		}
		topic := m.Topic
		if !m.Retain {
			topic += ", which is not retained"
		}
		s.record("mqtt", 1, field{"topic", topic}, field{"message", x.line()}, field{"summary", x.Summary}, field{"cause", x.Cause})
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return "mqtt://" + strings.TrimPrefix(b.Addresses()[0], "tcp://")
}

// commandURL is the variable of the environment that makes this program a notifier's command, which posts its input to
// that URL.
const commandURL = "MYELIN_INCIDENTS_COMMAND"

// ran is the input that a command has received.
type ran struct {
	Title, State, Severity string // in its environment
	Input                  []byte
}

func runCommand(url string) int {
	input, err := io.ReadAll(os.Stdin)
	if err == nil {
		var body []byte
		body, err = json.Marshal(ran{
			os.Getenv("MYELIN_ALERT_TITLE"), os.Getenv("MYELIN_ALERT_STATE"), os.Getenv("MYELIN_ALERT_SEVERITY"), input,
		})
		if err == nil {
			_, err = http.Post(url, "application/json", bytes.NewReader(body)) //nolint:bodyclose // the program ends
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func (s *stage) command(_ http.Header, body []byte) error {
	var r ran
	var x notification
	err := cmp.Or(json.Unmarshal(body, &r), json.Unmarshal(r.Input, &x))
	s.record("command", len(x.Messages),
		append([]field{{"environment", fmt.Sprintf("%s, %s: %s", r.State, r.Severity, r.Title)}}, x.fields()...)...)
	return err
}
