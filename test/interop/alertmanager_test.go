package interop

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// startAlertmanager starts an Alertmanager with the grouping and the inhibit rule of Debian's configuration. It returns
// its address, and a line for each notification that people get.
func startAlertmanager(t *testing.T, groupInterval string) (address string, notified *logBuffer) {
	notified = new(logBuffer)
	people := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var notification struct {
			Alerts []struct {
				Status string
				Labels map[string]string
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&notification); err != nil {
			t.Error(err)
		}
		var states []string
		for _, a := range notification.Alerts {
			states = append(states, a.Labels["device"]+" "+a.Status)
		}
		fmt.Fprintf(notified, "[%s]\n", strings.Join(states, ", "))
	}))
	t.Cleanup(people.Close)

	manager := newService(t)
	manager.command = []string{"prometheus-alertmanager", "--web.listen-address", manager.tcp, "--cluster.listen-address=",
		"--storage.path", filepath.Join(manager.data, "storage"), "--config.file", manager.file("alertmanager.yml", fmt.Sprintf(`
route: {receiver: people, group_by: [alertname], group_wait: 0s, group_interval: %s}
inhibit_rules:
  - {source_match: {severity: critical}, target_match: {severity: warning}, equal: [alertname]}
receivers: [{name: people, webhook_configs: [{url: %q}]}]
`, groupInterval, people.URL))}
	manager.start()
	return manager.tcp, notified
}

// TestAlertmanagerNotifiesOfEachRule checks that no rule or kind of hazard delays or mutes another, although
// Alertmanager groups and inhibits by alertname, and notifies of a group only every five minutes.
func TestAlertmanagerNotifiesOfEachRule(t *testing.T) {
	t.Parallel()
	manager, notified := startAlertmanager(t, "5m")
	b := newSinkBroker(t, noWeb+"monitor: {config: monitor.yaml}\n")
	b.file("monitor.yaml", fmt.Sprintf(`
group_wait: 100ms
notify: [{name: ops, alertmanager: {url: "http://%s"}}]
probes:
  - {name: detectors, kind: value, target: "mqtt://%s", subscribe: home/+, field: [water_leak, smoke], is: "true", interval: 1s}
  - {name: pumps, kind: value, target: "mqtt://%[2]s", subscribe: pumps/+, above: 90, interval: 1s}
  - {name: tanks, kind: value, target: "mqtt://%[2]s", subscribe: tanks/+, below: 10, interval: 1s, severity: warning}
`, manager, b.tcp))
	b.start()

	b.ctl("message", "publish", "--retain", "home/cellar", `{"water_leak": true}`)
	awaitText(t, "[cellar firing]", notified.String)
	b.ctl("message", "publish", "--retain", "home/hall", `{"smoke": true}`)
	awaitText(t, "[hall firing]", notified.String)
	b.ctl("message", "publish", "--retain", "pumps/well", "120")
	awaitText(t, "[well firing]", notified.String)
	b.ctl("message", "publish", "--retain", "tanks/roof", "5")
	awaitText(t, "[roof firing]", notified.String)
}

// TestAlertmanagerNotifiesOfOneRecovery checks that one freezer recovers while another stays warm, and that the critical
// alert of another rule hides neither.
func TestAlertmanagerNotifiesOfOneRecovery(t *testing.T) {
	t.Parallel()
	manager, notified := startAlertmanager(t, "1s")
	b := newSinkBroker(t, noWeb+"monitor: {config: monitor.yaml}\n")
	b.file("monitor.yaml", fmt.Sprintf(`
group_wait: 100ms
notify: [{name: ops, alertmanager: {url: "http://%s"}}]
probes:
  - {name: pumps, kind: value, target: "mqtt://%[2]s", subscribe: pumps/+, above: 90, interval: 1s}
  - {name: freezers, kind: value, target: "mqtt://%[2]s", subscribe: cold/+, above: -15, interval: 1s, severity: warning}
`, manager, b.tcp))
	b.start()

	b.ctl("message", "publish", "--retain", "pumps/well", "120")
	awaitText(t, "[well firing]", notified.String)
	b.ctl("message", "publish", "--retain", "--", "cold/a", "-4")
	b.ctl("message", "publish", "--retain", "--", "cold/b", "-4")
	awaitText(t, "[a firing, b firing]", notified.String)
	b.ctl("message", "publish", "--", "cold/a", "-4") // two readings close together keep the wait short
	b.ctl("message", "publish", "--", "cold/a", "-20")
	time.Sleep(time.Minute) // a value must stay good for this long
	awaitText(t, "[a resolved, b firing]", notified.String)
}
