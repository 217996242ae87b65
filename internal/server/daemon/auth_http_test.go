package daemon

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

func TestInvalidSettingsOfAService(t *testing.T) {
	const valid = `
authentication: {methods: [http]}
authorization: {subscribe: refuse}
auth_http:
  protocol: emqx
  url: http://127.0.0.1/login
  body: {p: "${password}"}
  topic_url: http://127.0.0.1/topic
  topic_body: {t: "${topic}"}
  header: {Key: {env: KEY}}
`
	f := func(old, with, want string) {
		t.Helper()
		file := filepath.Join(t.TempDir(), "myelin.yaml")
		if err := os.WriteFile(file, []byte(strings.Replace(valid, old, with, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		c, faults := config.Load(file, []string{"KEY=s3cret"}, nil)
		o, err := authOptions(c)
		got := "valid"
		if len(faults) > 0 {
			got = faults.Error()
		} else if err := cmp.Or(err, auth.Check(o)); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s: got %q, want %q and no secret", with, got, want)
		}
	}
	f("", "", "valid")
	f("emqx", "myelin", "need the protocol emqx")
	f("refuse", "filter", "not asked about deliveries")
	f("/login", "/${username}?s3cret", "a URL cannot have a placeholder")
	f("${password}", "s3cret${topic}", "unknown placeholder")
	f("${password}", "${password", "unknown placeholder")
	f("${topic}", "${topic}${password}", "unknown placeholder")
	f("${topic}", "x", "needs a topic_body with ${topic}")
	f(`"${password}"`, "{a: s3cret}", `"p" needs a text`)
	f(" body:", " #", "needs body")
	f("topic_url:", "#", "needs topic_url")
	f("KEY", "OTHER", "OTHER is not set")
	f(" {env: KEY}", "s3cret", `"Key" needs a text`)
	f("{env: KEY}", `"s3cret${username}"`, "cannot have a placeholder")
	f("{env: KEY}", `"s3cret\n"`, "line break")
	f("{env: KEY}", "a, key: b", "set twice")
	f("Key:", "Content-Type:", "neither JSON nor a form")
}
