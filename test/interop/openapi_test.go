package interop

import (
	"encoding/json"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pb33f/libopenapi"
	validator "github.com/pb33f/libopenapi-validator"

	"github.com/myelin-mqtt/myelin/test/port"
)

// TestOpenAPI uses an independent validator to check the description of the HTTP API, and the program's requests and
// responses against it.
func TestOpenAPI(t *testing.T) {
	t.Parallel()
	var addrs [2]string // MQTT, HTTP
	for i := range addrs {
		var err error
		if addrs[i], err = port.Free(); err != nil {
			t.Fatal(err)
		}
	}
	data := t.TempDir()
	b := &broker{name: "described", tcp: addrs[0]}
	err := b.serve(addrs[:], "--data", data, "--listen", "tcp://"+addrs[0], "--http-listen", addrs[1], "--monitor-self",
		"--identity-enabled", "--history-topics", "a/#", "--authentication-methods", "anonymous")
	if err != nil {
		t.Fatalf("%v\n%s", err, b.log)
	}
	t.Cleanup(func() {
		if err := b.stop(); err != nil {
			t.Errorf("%v\n%s", err, b.log)
		}
	})
	token, err := exec.CommandContext(t.Context(), program(), "ctl", "token", "add", "test", "--role", "admin", "--data", data).Output()
	if err != nil {
		t.Fatal(err)
	}
	const prefix = "/api/v1"
	text := fetch(t, "http://"+addrs[1]+prefix+"/openapi.json")
	doc, err := libopenapi.NewDocument([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	v, errs := validator.NewValidator(doc)
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	if ok, wrong := v.ValidateDocument(); !ok {
		for _, e := range wrong {
			t.Errorf("the OpenAPI document is invalid: %s: %s", e.Message, e.Reason)
			for _, s := range e.SchemaValidationErrors {
				t.Errorf("  %s: %s", s.FieldPath, s.Reason)
			}
		}
	}

	open5(t, b, nil, nil) // a client for the API to report
	ask := func(method, path, body string, want int) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+addrs[1]+prefix+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
		if body != "" {
			r.Header.Set("Content-Type", "application/json")
		}
		a, err := http.DefaultClient.Do(r.Clone(t.Context()))
		if err != nil {
			t.Fatal(err)
		}
		defer a.Body.Close()
		if a.StatusCode != want {
			t.Errorf("%s %s: %s, want %d", method, path, a.Status, want)
		}
		r.Body, _ = r.GetBody() // it was sent
		if ok, wrong := v.ValidateHttpRequestResponse(r, a); !ok {
			for _, e := range wrong {
				t.Errorf("%s %s does not match the OpenAPI document: %s: %s", method, path, e.Message, e.Reason)
				for _, s := range e.SchemaValidationErrors {
					t.Errorf("  %s: %s", s.FieldPath, s.Reason)
				}
			}
		}
	}
	var about struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal([]byte(text), &about); err != nil {
		t.Fatal(err)
	}
	ask("POST", "/publish", `{"topic":"a/b","payload":"21.5","qos":1,"retain":true,"expiry":60}`, 200)
	ask("POST", "/publish", `{"topic":"a/#"}`, 400)
	ask("POST", "/access/roles/reader", `{"rules":"[{allow: subscribe, topics: [a]}]"}`, 200)
	looked := 0
	query := map[string]string{
		"/access/explain": "?action=publish&topic=a/b", "/topics/history": "?filter=a/b", "/why": "?client=c&topic=a/b",
		"/tap": "?period=1s", "/trace": "?topic=a/b&period=1s", "/access/denied": "?user=lamp", "/topics/messages": "?topic=a/b",
		"/access/seen": "?user=lamp",

		"/messages": "?filter=a/b", "/messages/export": "?filter=a/b", "/messages/topics": "?filter=a/b",
		"/messages/numbers": "?filter=a/b",
	}
	lacking := []string{"/cluster", "/leaf", "/access/authority"} // this broker runs alone, and without TLS
	for _, path := range lacking {
		ask("GET", path, "", 404)
	}
	ask("POST", "/forwards/test", `{"topic":"a/b","payload":"1"}`, 200)
	for path, operations := range about.Paths {
		// that one does not end
		if operations["get"] != nil && !strings.Contains(path, "{") && !slices.Contains(lacking, path) && path != "/stream" {
			ask("GET", path+query[path], "", 200)
			looked++
		}
	}
	if looked < 10 {
		t.Errorf("%d lists were looked at", looked)
	}
	// Only now, because the validator reads only an export of one line.
	ask("POST", "/access/users", `{"user":"lamp","kind":"tasmota","attribute":["site=oslo"]}`, 200)
	for _, list := range []string{"users", "roles", "audit"} {
		ask("GET", "/access/"+list, "", 200)
	}
	ask("GET", "/clients?sort=bytes&limit=1&state=connected&away_for=0s", "", 200)
	for _, path := range []string{"?values=true", "/user:lamp", "/lamp/timeline", "/lamp/activity"} {
		ask("GET", "/devices"+path, "", 200)
	}
	ask("GET", "/clients/nobody", "", 404)
	ask("POST", "/clients/nobody/disconnect", `{"code":152}`, 404)
	ask("DELETE", "/retained?filter=a/%23&dry_run=true", "", 200)
	ask("DELETE", "/sessions?away_for=1h", "", 200)
	ask("POST", "/store/backup", `{"dir":"`+filepath.Join(t.TempDir(), "copy")+`"}`, 200)
}
