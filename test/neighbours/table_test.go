package neighbours

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// TestTable lacks the row of PostgreSQL, which needs the real server; see TestPostgresAsEachNeighbour in test/interop.
func TestTable(t *testing.T) {
	rows := map[string]func(*world){
		"login service":    loginService,
		"key set":          keySet,
		"webhook":          sinkWith("http: {url: URL}"),
		"batch webhook":    sinkWith("http: {url: URL, batch: true}"),
		"influxdb":         sinkWith("texts: {text: text}, influxdb: {url: URL, database: home}"),
		"bridge 5.0":       bridgeWith("5.0"),
		"bridge 3.1.1":     bridgeWith("3.1.1"),
		"alerts together":  alertsBy(nil),
		"alerts in groups": alertsBy([]string{alert.LabelProbe}),
		"remote location":  remoteLocation,
		"client 5.0":       clientWith(packet.V5, 2),
		"client 3.1.1":     clientWith(packet.V311, 1),
	}
	likeNginx := Neighbour{Name: "limited with 503", Limit: http.StatusServiceUnavailable}
	for name, row := range rows {
		for _, n := range append(All(), likeNginx) {
			t.Run(name+"/"+n.Name, func(t *testing.T) { inWorld(t, n, row) })
		}
	}
}

func reading(name, padding string) *packet.Message {
	return &packet.Message{Topic: "t/" + name[len(name)-1:], QoS: 1, Payload: []byte(name + padding)}
}

func (w *world) brokerWithLogins(o auth.Options) inprocess.Node {
	o.Logger = quiet
	logins, err := auth.Open(o)
	must(w.t, err)
	w.t.Cleanup(logins.Close)
	events := broker.Events{Connected: func(c *broker.Client, _ bool) { acl.Connected(c) }}
	return w.newBroker(broker.Options{Authenticator: logins, Authorizer: acl.NewAuthorizer(nil), Events: events})
}

// loginService has ten sensors whose answers expire between their readings.
func loginService(w *world) {
	url := w.serveHTTP(func() string { return `{"result": "allow"}` })
	n := w.brokerWithLogins(auth.Options{Methods: []string{auth.Service}, Service: auth.ServiceOptions{
		Protocol: "emqx", URL: url + "/login", TopicURL: url + "/topic", Timeout: 3 * time.Second, Requests: 32, Cache: 5 * time.Second,
		Body: auth.Template{"username": "${username}"}, TopicBody: auth.Template{"topic": "${topic}"},
	}})
	w.recordMessages(n)
	sensors := map[string]*client.Client{}
	for i := range 10 {
		m := reading(fmt.Sprint(i), "")
		sensors[m.Topic] = connect(w.t, n.Pipes.Dial, client.Options{Username: "sensor", NoReconnect: true})
		_, err := sensors[m.Topic].Publish(w.t.Context(), m)
		must(w.t, err)
		time.Sleep(2 * period)
	}
	w.deliver(func(name, padding string) {
		m := reading(name, padding)
		must(w.t, sensors[m.Topic].PublishAsync(w.t.Context(), m, nil))
	})
	for _, c := range sensors {
		must(w.t, c.Err())
	}
}

// keySet replaces the key three times. Twenty devices then come with new tokens, and the earlier ones must stay.
func keySet(w *world) {
	encode := base64.RawURLEncoding.EncodeToString
	var keys atomic.Value
	keys.Store("")
	url := w.serveHTTP(func() string { return keys.Load().(string) })
	n := w.brokerWithLogins(auth.Options{Methods: []string{auth.JWT}, JWT: auth.JWTOptions{
		URL: url, Refresh: time.Hour, Username: "sub", Issuer: "home", Audience: []string{"mqtt"},
	}})
	var devices []*client.Client
	for id := range 3 {
		public, private, err := ed25519.GenerateKey(nil)
		must(w.t, err)
		keys.Store(fmt.Sprintf(`{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "%d", "x": %q}]}`, id, encode(public)))
		token := encode(fmt.Appendf(nil, `{"alg": "EdDSA", "kid": "%d"}`, id)) + "." +
			encode(fmt.Appendf(nil, `{"sub": "lamp", "iss": "home", "aud": "mqtt", "exp": %d}`, time.Now().Unix()+3600))
		token += "." + encode(ed25519.Sign(private, []byte(token)))
		time.Sleep(20 * time.Second)
		w.Disturb()
		for range 20 {
			o := client.Options{Username: "lamp", Password: []byte(token), RetryConnect: true}
			devices = append(devices, connect(w.t, n.Pipes.Dial, o))
		}
	}
	for i, c := range devices {
		if c.State() != client.Connected || c.Stats().Connects != 1 {
			w.t.Errorf("device %d has lost its connection", i)
		}
	}
	w.expectRefusals(6)
}

func sinkWith(keys string) func(*world) {
	return func(w *world) {
		spec := w.sinkSpec(keys, w.serveHTTP(noText))
		w.forward(w.newBroker(broker.Options{}), spec)
	}
}

// sinkSpec returns a sink for t/#. In its keys, URL stands for the server.
func (w *world) sinkSpec(keys, url string) forward.Spec {
	text := "- {name: s, topics: [t/#], " + strings.Replace(keys, "URL", url, 1) + "}"
	root, faults := yamlfile.Parse("myelin.yaml", []byte(text), 1)
	must(w.t, faults.Err())
	sinks, faults := sink.Read("myelin.yaml", root)
	must(w.t, faults.Err())
	return sink.Specs(sinks, nil, new(sink.Values))[0]
}

func bridgeWith(version string) func(*world) {
	return func(w *world) {
		w.serveMQTT()
		n := w.newBroker(broker.Options{})
		w.forward(n, newBridge(n.Broker, version, w.Front).Spec())
	}
}

func (w *world) forward(n inprocess.Node, spec forward.Spec) {
	set := startForwards(w.t, n.Broker, spec)
	w.deliver(func(name, padding string) { must(w.t, n.Publish(w.t.Context(), *reading(name, padding))) })
	if s := set.Statuses()[0]; s.Backlog+s.Rejected+len(s.Drops) > 0 {
		w.t.Errorf("got %+v, want that nothing waits, is set aside or is dropped", s)
	}
}

func failedRun(name, message string) []probe.Result {
	return []probe.Result{{Probe: name, Scheduled: time.Now(), Start: time.Now(), Class: probe.FailTimeout, Message: message}}
}

func alertsBy(labels []string) func(*world) {
	return func(w *world) {
		hook, err := alert.Webhook{URL: secret.Value{Text: w.serveHTTP(noText)}}.Open(secret.Place{})
		must(w.t, err)
		rule := &alert.Rule{Name: "down", When: "!ok", To: []string{"phone"}}
		must(w.t, rule.Compile())
		plan := alert.Plan{Rules: []*alert.Rule{rule}, Probes: map[string]map[string]string{}, Notifiers: map[string]alert.Route{
			"phone": {Way: hook, Grouping: alert.Grouping{By: labels, Wait: time.Millisecond}},
		}}
		for i := range readings {
			plan.Probes[fmt.Sprint(marker, i)] = nil
		}
		noPast := func(string, time.Time, time.Time) (series.Figures, error) { return series.Figures{}, nil }
		engine, err := alert.New(plan, alert.Options{Past: noPast, Logger: quiet})
		must(w.t, err)
		defer background.Start(w.t.Context(), engine.Run)()
		w.deliver(func(name, padding string) { engine.Evaluate(failedRun(name, padding)) })
	}
}

func remoteLocation(w *world) {
	o, err := remote.Link{URL: "tcp://server.test"}.Options(secret.Place{})
	must(w.t, err)
	o.Dial = w.serveMQTT().Pipes.Dial
	keep := func(all []probe.Result) error {
		for _, r := range all {
			w.record([]byte(r.Probe))
		}
		return nil
	}
	defer background.Start(w.t.Context(), remote.NewHub(o, []string{"attic"}, keep, quiet).Run)()
	o.Dial = w.Dial
	agent, err := remote.NewAgent(o, w.t.TempDir(), remote.Beat{Location: "attic"}, quiet)
	must(w.t, err)
	defer background.Start(w.t.Context(), func(ctx context.Context) { agent.Run(ctx) })()
	w.deliver(func(name, padding string) { agent.Ship(failedRun(name, padding)) })
}

func clientWith(version packet.Version, qos packet.QoS) func(*world) {
	return func(w *world) {
		w.serveMQTT()
		c := connect(w.t, w.Dial, client.Options{Version: version, ClientID: "camera", SessionExpiry: time.Hour})
		w.deliver(func(name, padding string) {
			m := reading(name, padding)
			m.QoS = qos
			must(w.t, c.PublishAsync(w.t.Context(), m, nil))
		})
		s := c.Stats()
		hangsUp := w.Delay == 0 && w.Rate == 0
		if s.Acknowledged != readings || (s.Connects > 1 && !hangsUp) {
			w.t.Errorf("got %+v, want all messages acknowledged, and no connection ended by the client", s)
		}
	}
}
