package readable

import (
	"errors"
	"testing"
)

func TestText(t *testing.T) {
	for file, want := range map[string]string{
		"a: ü\r\n":                              "a: ü\r\n",
		"\xEF\xBB\xBFa: ü":                      "a: ü",
		"\xFF\xFEa\x00\xFC\x00\n\x00":           "aü\n",
		"\xFE\xFF\x00a\x00\xFC\xD8\x3D\xDE\x00": "aü😀",
		"# a\rb\r":                              "# a\nb\n",
		"a\rb\n":                                "a\nb\n",
		"a\rb\nc":                               "a\rb\nc",
		"":                                      "",
	} {
		if got, err := Text([]byte(file)); string(got) != want || err != nil {
			t.Errorf("%q: %q, %v", file, got, err)
		}
	}
	got, err := Text([]byte("a: b\n# K\xFCche\nc: \xE4\n"))
	var e *Encoding
	if !errors.As(err, &e) || e.At("f") != "f:2" || len(got) != 18 {
		t.Errorf("%q, %v", got, err)
	}
}
