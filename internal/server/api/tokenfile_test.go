package api

import (
	"strings"
	"testing"
)

// FuzzParseTokens: whatever the file has is tokens of a role, or an error.
func FuzzParseTokens(f *testing.F) {
	f.Add([]byte("# mine\nann:read:" + strings.Repeat("0f", 32) + "\n"))
	f.Add([]byte("ann:open:00"))
	f.Add([]byte("::"))
	f.Fuzz(func(t *testing.T, text []byte) {
		all, err := parseTokens("f", text)
		for _, x := range all {
			if err == nil && (x.Role < Read || x.Role > Admin) {
				t.Errorf("got the token %+v, want the role read, operate or admin", x)
			}
		}
	})
}
