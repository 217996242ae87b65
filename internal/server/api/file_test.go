package api

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestFileParamKeepsItsBytesUntilText(t *testing.T) {
	for file, want := range map[FileParam]string{ // the text, or part of the error
		"k\u00fcche\n":             "k\u00fcche\n",
		"\xFF\xFEa\x00\r\x00b\x00": "a\nb",
		"user\rk\xFCche\r":         "file:2: it is not UTF-8",
		"\x1f\x8b\x08":             "is an archive",
	} {
		var received FileParam
		sent, _ := json.Marshal(file)
		if err := json.Unmarshal(sent, &received); err != nil || received != file {
			t.Errorf("%q arrives as %q, with %v", string(file), string(received), err)
		}
		text, err := received.Text("file")
		if string(text) != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %q and %v, want %q", string(file), text, err, want)
		}
	}
}
