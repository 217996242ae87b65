package serve

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/packet"
)

// serveWith runs a server on a port of its own, until end is called.
func serveWith(t *testing.T, ctx context.Context, args ...string) (url string, end func()) {
	t.Helper()
	stop, cancel := context.WithCancel(ctx)
	var log logged
	code := make(chan error, 1)
	go func() {
		code <- run(stop, &log, nil,
			append([]string{"--durability", "memory", "--listen", "tcp://127.0.0.1:0", "--http-listen", "off"}, args...)...)
	}()
	return log.await(t, `msg=listening url=(tcp://[0-9.:]+)`), func() {
		cancel()
		if err := <-code; err != nil {
			t.Errorf("the daemon ended with %v:\n%s", err, &log)
		}
	}
}

// TestServeService checks authentication by an HTTP service.
func TestServeService(t *testing.T) {
	t.Parallel()
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q struct{ Username, Password string }
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil || r.Method != http.MethodPost {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		fmt.Fprintf(w, `{"allow": %v, "username": "%s!", "rules": [{"allow": "publish", "topics": ["%%u/#"]}]}`,
			q.Password == "right", q.Username)
	}))
	defer web.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	url, end := serveWith(t, ctx, "--authentication-methods", "http", "--auth-http-url", web.URL)
	defer end()
	dial := func(password string) (*client.Client, error) {
		return dialPatiently(ctx, url, client.Options{Username: "ada", Password: []byte(password), NoReconnect: true})
	}
	if c, err := dial("wrong"); err == nil {
		c.Close()
		t.Error("a wrong password is let in")
	}
	c, err := dial("right")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for topic, allowed := range map[string]bool{"ada!/x": true, "ada/x": false} {
		if _, err := c.Publish(ctx, &client.Message{Topic: topic, QoS: packet.QoS(1)}); (err == nil) != allowed {
			t.Errorf("%s: %v", topic, err)
		}
	}
}

// token returns a JSON Web Token signed with a secret.
func token(secret, claims string) string {
	b := base64.RawURLEncoding.EncodeToString
	text := b([]byte(`{"alg":"HS256"}`)) + "." + b([]byte(claims))
	m := hmac.New(sha256.New, []byte(secret))
	m.Write([]byte(text))
	return text + "." + b(m.Sum(nil))
}

// TestServeTokens checks that a client can present a new token on an open connection, and then gets that token's rules.
func TestServeTokens(t *testing.T) {
	t.Parallel()
	const secret = "an-example-secret-of-more-than-32-bytes"
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	url, end := serveWith(t, ctx, "--authentication-methods", "jwt", "--jwt-keys", file, "--jwt-rules", "acl")
	defer end()
	rights := "first"
	c, err := dialPatiently(ctx, url, client.Options{NoReconnect: true, Auth: client.Token(func(context.Context) (string, error) {
		return token(secret, `{"sub":"ada","exp":4102444800,"acl":[{"allow":"publish","topics":["`+rights+`"]}]}`), nil
	})})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	may := func(topic string) bool {
		_, err := c.Publish(ctx, &client.Message{Topic: topic, QoS: packet.QoS(1)})
		return err == nil
	}
	if !may("first") || may("second") {
		t.Error("not the rights of the first token")
	}
	rights = "second"
	if err := c.Reauthenticate(ctx); err != nil {
		t.Fatal(err)
	}
	if may("first") || !may("second") {
		t.Error("not the rights of the second token")
	}
}

// TestServeRevokes checks that only the user who was removed from the password file is disconnected.
func TestServeRevokes(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	file := filepath.Join(t.TempDir(), "users")
	edit := func(changes ...auth.Change) {
		t.Helper()
		if _, err := auth.Edit(file, changes); err != nil {
			t.Fatal(err)
		}
	}
	edit(auth.Change{User: "ada", Password: []byte("secret"), Hash: auth.SHA512},
		auth.Change{User: "eve", Password: []byte("secret"), Hash: auth.SHA512})
	url, end := serveWith(t, ctx, "--authentication-methods", "password_file", "--authentication-password-file", file)
	defer end()
	dial := func(user string) *client.Client {
		t.Helper()
		c, err := dialPatiently(ctx, url, client.Options{Username: user, Password: []byte("secret"), NoReconnect: true})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	ada := dial("ada")
	eve := dial("eve")
	defer ada.Close()
	defer eve.Close()
	edit(auth.Change{User: "eve", Delete: true})
	select {
	case <-eve.Done():
	case <-ctx.Done():
		t.Fatal("eve is still there")
	}
	if err := eve.Err(); err == nil || !strings.Contains(err.Error(), "0x87") {
		t.Errorf("eve is told %v", err)
	}
	if _, err := ada.Publish(ctx, &client.Message{Topic: "a", QoS: packet.QoS(1)}); err != nil {
		t.Errorf("ada: %v", err)
	}
}
