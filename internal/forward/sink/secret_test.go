package sink

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAMistypedSecretIsNotQuoted(t *testing.T) {
	for _, keys := range []string{
		"influxdb: {url: 'http://h', database: d, password:SECRET}", "influxdb: {token = SECRET}", "influxdb: {token SECRET}",
		"http: {url:https://h/SECRET}", "password:SECRET",
	} {
		_, faults := read(t, "- {name: s, topics: [a], "+keys+"}")
		if got := fmt.Sprintf("%#v", faults); faults == nil || strings.Contains(got, "SECRET") {
			t.Errorf("%s: got %s, want a fault without the secret", keys, got)
		}
	}
}

func TestFilesWithSecrets(t *testing.T) {
	for content, valid := range map[string]bool{"token\r\n \r\n\r\n": true, "": false, "\n": false} {
		file := filepath.Join(t.TempDir(), "token")
		must(t, os.WriteFile(file, []byte(content), 0o600))
		all, faults := read(t, "- {name: s, topics: [a], http: {url: 'http://h', header: {Authorization: {file: '"+file+"'}}}}")
		must(t, faults.Err())
		if err := Check(all, nil); (err == nil) != valid {
			t.Errorf("%q: got %v, want it to be valid: %t", content, err, valid)
		}
	}
}
