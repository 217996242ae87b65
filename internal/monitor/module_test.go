package monitor

import (
	"errors"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

func TestModuleFaults(t *testing.T) {
	for text, want := range map[string]string{
		"{name: a, username: x}": "monitor.yaml:2: the module " +
			"\"a\" has username and must list its targets",
		"{name: a, user_properties: {token: x}}":                           "has user_properties",
		"{name: a, password_env: X}":                                       "has password",
		"{name: a, interval: 5s}":                                          "unknown key \"interval\"",
		"{name: a, kind: silence, silent: 5s, subscribe: '#'}":             "needs `listen`",
		"{name: a, targets: ['mqtt://x', 'nowhere://x']}":                  "target: unknown scheme",
		"{kind: connect}":                                                  "a module has no name",
		"{name: a}\n  - {name: a}":                                         "monitor.yaml:3: two modules have the name",
		"{name: a, kind: tls, target: 'mqtt://x'}":                         "requires a URL with mqtts://",
		"{name: a, assert: [delivery < 3]}":                                "assert",
		"{name: a, kind: http, assert: [status == 200]}":                   "",
		"{name: a, kind: tls}":                                             "",
		"{name: a, kind: silence, silent: 5s, listen: 5s, subscribe: '#'}": "",
		"{name: a, username: x, target: 'mqtts://x'}":                      "",
	} {
		_, err := Read("monitor.yaml", []byte("modules:\n  - "+text+"\n"), Options{Getenv: func(string) string { return "x" }})
		var faults fault.Faults
		switch {
		case want == "" && err != nil:
			t.Errorf("%s: %v", text, err)
		case want != "" && (!errors.As(err, &faults) || len(faults) != 1 || !strings.Contains(faults[0].String(), want)):
			t.Errorf("%s: the faults are %v, want %s", text, err, want)
		}
	}
}
