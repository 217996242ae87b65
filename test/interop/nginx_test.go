package interop

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestPageBehindNginx runs the guide's recipe in front of the broker of `serve --init`, and of one that listens on
// loopback only, also below a path and with a password of the proxy.
func TestPageBehindNginx(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"init": {"--init", "--key", "ecdsa"}, "loopback": nil, "path": nil} {
		t.Run(name, func(t *testing.T) {
			below := ""
			refused := 401
			if name == "path" {
				below = "/mqtt"
				refused = 403
			}
			dir := t.TempDir()
			mqtt := unusedAddress(t)
			inner := unusedAddress(t)
			outer := unusedAddress(t)
			file := filepath.Join(dir, "myelin.yaml")
			host := strings.Replace(outer, "127.0.0.1", "mqtt.example.org", 1)
			if flags == nil {
				must(t, os.WriteFile(file, []byte("data: data\n"), 0o600))
			}
			b := &broker{tcp: mqtt}
			must(t, b.serve([]string{mqtt, inner}, append(flags,
				"--config", file, "--listen", "tcp://"+mqtt, "--http-listen", inner, "--http-public-url", "https://"+host+below)...))
			t.Cleanup(func() { _ = b.stop() }) // other tests check how it ends
			browser := startNginx(t, inner, outer, host, below)
			if below != "" {
				browser.want(200, "GET", "", "") // after a redirect
			}

			out, err := programWith("ctl", "open", "--json", "--config", file).Output()
			must(t, err)
			var link struct{ URL string }
			must(t, json.Unmarshal(out, &link))
			code, ok := strings.CutPrefix(link.URL, "https://"+host+below+"/#code=")
			if !ok {
				t.Fatalf("the link is %s, want the public URL", link.URL)
			}
			for path, want := range map[string]int{"/": 200, "/js/app.js": 200, "/metrics": refused, "/healthz": refused, "/status": 404} {
				browser.want(want, "GET", path, "")
			}
			var login struct{ Token string }
			must(t, json.NewDecoder(browser.want(200, "POST", "/api/v1/session", `{"code":"`+code+`"}`)).Decode(&login))
			browser.token = login.Token
			browser.want(200, "POST", "/api/v1/publish", `{"topic":"a","payload":"1"}`)
			answer, err := io.ReadAll(browser.want(404, "GET", "/api/v1/clients/site%2Flamp", ""))
			if err != nil || !strings.Contains(string(answer), `client`) || strings.Contains(string(answer), "/api/v1/clients/site/lamp") {
				t.Errorf("got %s (%v), want an answer about the client site/lamp", answer, err)
			}
			_, err = bufio.NewReader(browser.want(200, "GET", "/api/v1/stream?watch=/session", "")).ReadString('\n')
			must(t, err) // the proxy does not hold the stream back
		})
	}
}

// pageVisitor sends requests as the page does.
type pageVisitor struct {
	t                           *testing.T
	client                      *http.Client
	address, below, host, token string
}

// want returns the body of an answer, which must have this status.
func (v *pageVisitor) want(status int, method, path, body string) io.Reader {
	v.t.Helper()
	r, err := http.NewRequestWithContext(v.t.Context(), method, "https://"+v.address+v.below+path, strings.NewReader(body))
	must(v.t, err)
	r.Host = v.host
	r.Header = http.Header{"Origin": {"https://" + v.host}, "Sec-Fetch-Site": {"same-origin"}}
	if v.token != "" {
		r.Header.Set("Myelin-Authorization", "Bearer "+v.token)
	}
	if v.below != "" {
		r.SetBasicAuth("family", "secret")
	}
	a, err := v.client.Do(r)
	must(v.t, err)
	v.t.Cleanup(func() { _ = a.Body.Close() })
	if a.StatusCode != status {
		v.t.Fatalf("%s %s: got %s, want %d", method, path, a.Status, status)
	}
	return a.Body
}

// startNginx runs the recipe with other addresses and files.
func startNginx(t *testing.T, inner, outer, host, below string) *pageVisitor {
	guide, err := os.ReadFile("../../docs/tasks/remote.md")
	must(t, err)
	blocks := regexp.MustCompile("(?s)```nginx\n(.*?)```").FindAllStringSubmatch(string(guide), -1)
	dir := t.TempDir()
	recipe := blocks[0][1]
	if below != "" {
		must(t, os.WriteFile(filepath.Join(dir, "users"), []byte("family:{PLAIN}secret\n"), 0o600))
		lines := "auth_basic home; auth_basic_user_file users;\n" + blocks[1][1]
		recipe = regexp.MustCompile(`.*location.*\n.*proxy_pass.*\n`).ReplaceAllLiteralString(recipe, lines)
	}
	ca := pki.New(dir, "ca")
	leaf := ca.Server("127.0.0.1")
	recipe = strings.NewReplacer("listen 443", "listen "+outer, "127.0.0.1:8090", inner,
		"/etc/ssl/mqtt.example.org.pem", leaf.Cert, "/etc/ssl/private/mqtt.example.org.key", leaf.Key).Replace(recipe)
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		recipe += fmt.Sprintf("%s_temp_path %s;\n", kind, kind)
	}
	text := "daemon off; master_process off; pid nginx.pid; error_log stderr; events {}\nhttp {\naccess_log off;\n" + recipe + "}\n"
	must(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(text), 0o600))
	nginx, err := exec.LookPath("nginx")
	if err != nil {
		nginx = "/usr/sbin/nginx"
	}
	startDaemon(t, "nginx", exec.Command(nginx, "-p", dir, "-c", "nginx.conf"))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pki.Pool(ca)}, DisableKeepAlives: true}
	client := &http.Client{Transport: transport, Timeout: wait.Patience}
	wait.Within(t, wait.Patience, "nginx", func() bool {
		a, err := client.Get("https://" + outer)
		return err == nil && a.Body.Close() == nil
	})
	return &pageVisitor{t: t, client: client, address: outer, below: below, host: host}
}
