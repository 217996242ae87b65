package sink

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

func TestFaults(t *testing.T) {
	const head = "- name: s\n  topics: [\"a/{x}\"]\n"
	for _, x := range [][2]string{
		{"name: s", ":1: sinks: expected a list"},
		{"- topics: [a]\n  prometheus:", ":1: sinks: name is missing"},
		{"- name: a b\n  topics: [a]\n  prometheus: true", `:1: sink "a b": name:`},
		{"- name: s\n  prometheus: {}\n  topics:\n  - a\n  - #", ":5: sinks: topics: the filter is empty; an unquoted #"},
		{"- name: s\n  prometheus: {}\n  topics: #", ":3: sinks: topics: the filter is empty; an unquoted #"},
		{"- name: s\n  prometheus: {}\n  topics:\n  - a\n  - a/#/b", `:5: sink "s": topics: "a/#/b"`},
		{"- {name: s, prometheus: {}, topics: ['a/x{y}']}", "is not a valid named level"},
		{"- {name: s, prometheus: {}, topics: ['{time}']}", "the name time is taken"},
		{"- {name: s, prometheus: {}, topics: ['{a}/{a}']}", "the name a is taken"},
		{"- {name: s, prometheus: {}, topics: [$share/g/a]}", "cannot subscribe"},
		{"- {name: s, prometheus: {}, topics: ['$forward/#']}", "cannot subscribe"},
		{head, ":1: sink \"s\": the destination is missing"},
		{head + "  prometheus: false", ":3: prometheus: it has no settings"},
		{head + "  prometheus:\n  publish: {topic: b}", ":4: sinks: publish: the sink already has the destination prometheus"},
		{head + "  prometheus:\n  wehre: a", "did you mean where?"},
		{head + "  prometheus:\n  where: y == 1", ":4: sink \"s\": where: unknown name y, at character 1"},
		{head + "  prometheus:\n  where: size", "neither true nor false"},
		{head + "  prometheus:\n  max_age: soon", ":4: max_age"},
		{head + "  influxdb: http://u:hunter2@h", ":3: sinks: influxdb: expected keys"},
		{head + "  influxdb: {url: 'http://u:hunter2@h', database: d}", "must not contain a user name or a password"},
		{head + "  influxdb: {url: 'http://h?p=hunter2', database: d}", "must not contain a query"},
		{head + "  influxdb: {url: 'http://h', org: o}", "a setting is missing"},
		{head + "  influxdb: {url: 'http://h', database: d, org: o}", "mixes"},
		{head + "  influxdb: {url: 'http://h', database: d, username: u, token: t}", "mixes"},
		{head + "  postgres: {url: 'postgres://u:hunter2@h/d'}", "contains a password"},
		{head + "  postgres: {url: 'postgres://u:1/hunter2@h/d'}", "expected a URL"},
		{head + "  postgres: {url: 'postgres://h?password=hunter2'}", "contains a password"},
		{head + "  postgres: {url: 'host=h password=hunter2'}", "expected a URL"},
		{head + "  postgres:\n    url: postgres://h\n    table: t\n    columns:\n      a: x\n      b: z", `:8: sink "s": postgres.col`},
		{head + "  http: {url: 'https://{x}.example/hunter2'}", "a fixed host"},
		{head + "  http: {url: 'https://h{x}/hunter2'}", "a fixed host"},
		{head + "  http: {url: 'https://h/{hunter2}'}", "not a valid expression"},
		{head + "  http: {url: 'https://h/{x}', batch: true}", "share one URL"},
		{head + "  http: {url: 'https://h', header: hunter2}", "expected keys"},
		{head + "  publish: {topic: 'b/+'}", "wildcard"},
		{head + "  publish: {topic: 'b/{x'}", "a { has no }"},
		{head + "  publish: {topic: $SYS/x}", "belong to the broker"},
		{"- {name: s, prometheus: {}, topic: a}", "did you mean topics?"},
		{"- {name: s, prometheus: {}, topics: [{x}]}", "put the whole text in quotes"},
		{head + "  prometheus:\n  where: payload.a = 1", ":4: sink \"s\": where: the = at character 11 does not compare: write =="},
		{head + "  publish: {topic: 'b/{x}/{room}'}", `placeholder "{room}": unknown name`},
		{head + "  http: {url: 'https://h/hunter2/{x}/{room}'}", "the placeholder {room} is not defined"},
		{head + "  http: {url: 'https://h/{hunter2'}", "a { has no }"},
		{head + "  publish:", "topic is empty"},
	} {
		list := x[0]
		want := x[1]
		_, faults := read(t, list)
		if len(faults) != 1 {
			t.Errorf("%s\nhas these faults: %v", list, faults)
		} else if got := faults[0].String() + "; " + faults[0].Hint; !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s\ngot  %s\nwant %s", list, got, want)
		}
	}
}

func TestLoops(t *testing.T) {
	entry := func(name, from, more, to string) string {
		return "- {name: " + name + ", topics: ['" + from + "'], " + more + " publish: {topic: '" + to + "'}}\n"
	}
	for list, want := range map[string]string{
		entry("a", "t/{x}", "", "t/{x}_f"):                                             "a -> a",
		entry("a", "t/{x}", "", "t/{x}/f"):                                             "",
		entry("a", "t/+", "", "{payload.to}/1"):                                        "a -> a",
		entry("a", "#", "", "copy/{topic}"):                                            "a -> a",
		entry("a", "#", "except: ['copy/#'],", "copy/{topic}"):                         "",
		entry("a", "#", "except: ['copy/+'],", "copy/{topic}"):                         "a -> a",
		entry("a", "t/+", "", "{topic}/copy"):                                          "",
		entry("a", "$SYS/#", "", "{client}/x"):                                         "",
		entry("a", "1", "", "2") + entry("b", "2", "", "3"):                            "",
		entry("a", "t/#", "", "{topic}x") + entry("b", "tx", "", "t"):                  "a -> a",
		entry("a", "0", "", "1") + entry("b", "1", "", "2") + entry("c", "2", "", "1"): "b -> c -> b",
	} {
		_, faults := read(t, list)
		if (want == "" && faults != nil) || !strings.Contains(faults.Error(), want) {
			t.Errorf("%sgot %v, want %q", list, faults, want)
		}
	}
}

// TestGuide runs the examples of docs/tasks/sinks.md.
func TestGuide(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/tasks/sinks.md")
	must(t, err)
	folder := t.TempDir()
	must(t, os.WriteFile(filepath.Join(folder, "influx-token"), []byte("t\n"), 0o600))
	env := map[string]string{"DB_PASSWORD": "p", "HOOK_URL": "https://hooks.example/abc"}
	specs := map[string]forward.Spec{}
	for _, m := range regexp.MustCompile("(?s)```yaml\n.*?sinks:[^\n]*\n(.*?)```").FindAllStringSubmatch(string(guide), -1) {
		all, faults := read(t, m[1])
		must(t, faults.Err())
		for i := range all {
			all[i].file = filepath.Join(folder, "myelin.yaml")
		}
		must(t, Check(all, func(name string) string { return env[name] }))
		for _, s := range Specs(all, nil, nil) {
			specs[s.Name] = s
		}
	}
	find := func(pattern string) string { return regexp.MustCompile(pattern).FindString(string(guide)) }
	for _, x := range [][4]string{
		{"graphs", "zigbee2mqtt/hall", find(`\{"temperature".*"heat"\}`), find(`mqtt,device=.*\n# skips.*`)},
		{"values", "zigbee2mqtt/hall", `{"temperature":21}`, find(`mqtt_value\{.*?\}`) + " 21"},
		{"meters", "tele/oven/SENSOR", `{"ENERGY":{"Power":900}}`, `energy: at="2026-01-01T00:00:00Z" meter="oven" watts=900`},
		{"meters", "tele/oven/SENSOR", `Online`, `energy: at="2026-01-01T00:00:00Z" meter="oven" watts=null`},
		{"leak", "zigbee2mqtt/bath", `{"water_leak":true}`, `POST the URL in HOOK_URL: {"at":"2026-01-01T00:00:00Z","sensor":"bath"}`},
		{"leak", "zigbee2mqtt/bath", `{"water_leak":false}`, ""},
		{"temperatures", "zigbee2mqtt/hall", `{"temperature":21.5}`, "home/hall/temperature 21.5"},
		{"temperatures", "zigbee2mqtt/hall", `online`, ""},
		{"online", "$SYS/clients/pump", `{"state":"online"}`, `devices: id="pump" since="2026-01-01T00:00:00Z" state="online"`},
		{"logger", "loggers/cellar", find(`\{"readings".*\]\}`), find(`mqtt,probe=a.*\nmqtt,probe=b.*`)},
		{"tasmota", "tele/oven/SENSOR", `{"Time":"2026-01-01T01:00:00","ENERGY":{"Power":900}}`,
			"mqtt,device=oven,topic=tele/oven/SENSOR ENERGY_Power=900 1767225600000000007\n# skips \"Time\": it is a text"},
		{"zigbee", "zigbee2mqtt/hall/button", `{"action":"single","battery":90}`,
			`mqtt,action=single,topic=zigbee2mqtt/hall/button battery=90 1767225600000000007`},
		{"zigbee", "zigbee2mqtt/bridge/info", `{"permit_join":false}`, ""},
		{"shelly", "shellies/plug/relay/0/power", `12.5`,
			"mqtt,device=plug,topic=shellies/plug/relay/0/power value=12.5 1767225600000000007"},
		{"shelly", "plus/status/switch:0", `{"output":true}`, "mqtt,device=plus,topic=plus/status/switch:0 output=1 1767225600000000007"},
		{"lorawan", "v3/farm@ttn/devices/well/up",
			`{"received_at":"2026-01-01T00:00:01.000000123Z","uplink_message":{"f_cnt":3,"decoded_payload":{"level":1.5}}}`,
			"mqtt,device=well,topic=v3/farm@ttn/devices/well/up level=1.5 1767225601000000123"},
		{"lorawan", "v3/farm@ttn/devices/well/up", `{"uplink_message":{"f_cnt":4}}`, "# sends nothing, and counts the message as no_value"},
		{"radio", "rtl_433/pi/events", `{"model":"Nexus-TH","id":17,"temperature_C":4.5}`,
			"mqtt,id=17,model=Nexus-TH,topic=rtl_433/pi/events id_=17,temperature_C=4.5 1767225600000000007"},
		{"plant", "spBv1.0/hall/NDATA/press", metrics(epoch+5000, metric("Temp", 0, 0, 21.5)),
			"mqtt,group=hall,node=press,topic=spBv1.0/hall/NDATA/press Temp=21.5 1700000005000000000"},
	} {
		if got, err := specs[x[0]].Preview(message(x[1], x[2])); got != x[3] || err != nil {
			t.Errorf("%s with %s:\ngot  %s, %v\nwant %s", x[0], x[2], got, err, x[3])
		}
	}
}

func TestCheckReadsSecrets(t *testing.T) {
	for keys, want := range map[string]string{
		"http: {url: {env: NONE}}":                                "NONE is not set",
		"http: {url: {env: WRONG}}":                               "http:// or https://",
		"http: {url: 'http://h', header: {A: {env: WRONG}}}":      "line break",
		"influxdb: {url: 'https://h', database: d, ca: none.pem}": "none.pem",
		"postgres: {url: 'postgres://h', password: {file: none}}": "none",
		"postgres: {url: 'postgres://h?sslmode=sure'}":            "sslmode",
	} {
		getenv := func(name string) string { return map[string]string{"WRONG": "hunter2\n2"}[name] }
		err := Check([]Config{one(t, "topics: [a], "+keys).Config}, getenv)
		if f := fault.Of(err); len(f) != 1 || f[0].Line != 1 || !strings.Contains(f[0].What, want) || strings.Contains(f[0].What, "hunt") {
			t.Errorf("%s: got %v, want %s", keys, err, want)
		}
	}
}

func TestPostgresVerifiesBeyondLoopback(t *testing.T) {
	for url, want := range map[string]bool{
		"db.example/d": true, "localhost/d": false, "[::1]:5433/d": false, "localhost/d?host=db.example": true,
		"127.0.0.1,db.example/d": true, "db.example/d?sslmode=disable": false,
		"localhost:1,db.example:2/d": true, "[::1]:1,127.0.0.1/d": false,
	} {
		s := one(t, "topics: [a], postgres: {url: 'postgres://u@"+url+"'}")
		w, err := s.open(s.place(nil))
		must(t, err)
		if c := w.(*postgres).config.TLSConfig; (c != nil && !c.InsecureSkipVerify) != want {
			t.Errorf("%s verifies: %t", url, !want)
		}
	}
}

func TestDigest(t *testing.T) {
	digest := func(list string) string {
		all, faults := read(t, list)
		must(t, faults.Err())
		return Digest(all)
	}
	const list = "- {name: s, topics: [a], http: {url: 'https://h', ca: a.pem}}"
	if digest(list) != digest("\n"+list) || digest(list) == digest(strings.Replace(list, "a.pem", "b.pem", 1)) {
		t.Error("the digest must follow the settings, and not their lines")
	}
}
