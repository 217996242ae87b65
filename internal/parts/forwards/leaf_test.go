package forwards

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLeafStateTopicIsOffInAnyCase(t *testing.T) {
	for _, off := range []string{"off", "Off", "OFF"} {
		if o, err := leafOptions(LeafSettings{Name: "oslo", StateTopic: off}); err != nil || o.StateTopic != "" {
			t.Errorf("%s gives the topic %q, %v", off, o.StateTopic, err)
		}
	}
}

func TestBadLeafPasswordFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	for text, want := range map[string]string{
		"\r\n":                       "1 to 65,535 bytes",
		"secret\n  \n":               "more than one line",
		"oslo\r\nsecret\r\n":         "more than one line",
		strings.Repeat("x", 1<<20+1): "larger than 1 MiB",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, _, err := leafCredentials(LeafSettings{PasswordFile: file}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: got %v, want %q", text, err, want)
		}
	}
}

func TestOnlyTheDefaultsOfALeafMayChange(t *testing.T) {
	if o, err := leafOptions(LeafSettings{}); err != nil || !o.DefaultName || !o.DefaultStateTopic {
		t.Errorf("without settings: got %+v, %v, want both defaults", o, err)
	}
	if o, err := leafOptions(LeafSettings{Name: "oslo", StateTopic: "state"}); err != nil || o.DefaultName || o.DefaultStateTopic {
		t.Errorf("with settings: got %+v, %v, want no default", o, err)
	}
}
