package mosquitto

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFilesOfEMQXAreNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.conf")
	for text, want := range map[string]bool{
		"{allow, all, subscribe, [\"a/%u\"]}.\n": true,
		"%% rules\r\n{deny, all}.\r\n":           true,
		"node {\n  name = a\n}\n":                true,
		"node.name = a\n":                        true,
		"# node.name = a\nlistener 1883\n":       false,
		"{\"clients\": [}":                       false,
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Import(file, Options{})
		if got := err != nil && strings.Contains(err.Error(), "from-emqx.md"); got != want {
			t.Errorf("%q: got error %v, want EMQX named: %v", text, err, want)
		}
	}
}
