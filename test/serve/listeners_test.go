package serve

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/test/need"
)

// door is a listener of a configuration. The zero value means that there is none.
type door struct {
	open   bool
	method string      // its own; "": the general one
	mode   fs.FileMode // of a Unix socket
	certs  string      // client_certs of a TLS listener
}

// doors is a configuration: two Unix sockets and a TLS listener.
type doors struct {
	general string // method; "": none
	at      [3]door
}

const tlsDoor = 2

// doorPairs returns a sequence of configurations in which each follows each, including itself. A sample has each
// configuration twice in a row.
func doorPairs() (sequence []doors) {
	const password, anonymous = "password_file", "anonymous"
	unix := func(method string, mode fs.FileMode) door { return door{open: true, method: method, mode: mode} }
	secure := func(method, certs string) door { return door{open: true, method: method, certs: certs} }
	all := []doors{
		{},
		{"", [3]door{unix("", 0o600), {}, secure("", "none")}},
		{"", [3]door{unix("", 0o660), unix("", 0o600), secure("", "required")}},
		{"", [3]door{unix(password, 0o600), unix("", 0o660), secure(anonymous, "none")}},
		{password, [3]door{unix("", 0o600), unix("", 0o600), secure("", "none")}},
		{password, [3]door{{}, unix(anonymous, 0o660), secure("", "required")}},
		{password, [3]door{unix(anonymous, 0o660), unix(password, 0o600), {}}},
	}
	for i, a := range all {
		sequence = append(sequence, a)
		if !need.AllCases() {
			sequence = append(sequence, a)
			continue
		}
		for _, b := range all[i+1:] {
			sequence = append(sequence, a, b)
		}
	}
	return append(sequence, all[0])
}

// admits reports whether a listener accepts a user, who has no certificate. Only ada is in the password file.
func (d doors) admits(i int, user string) bool {
	method := d.at[i].method
	if method == "" {
		method = d.general
	}
	switch {
	case !d.at[i].open || d.at[i].certs == "required":
		return false
	case method == "password_file":
		return user == "ada"
	}
	return user == "" || method+d.at[0].method+d.at[1].method+d.at[2].method == ""
}

// file returns the configuration file. The listener last is appended to the others.
func (d doors) file(r *reloading, urls [3]string, last string) string {
	text := "durability: memory\nhttp: {listen: off}\n" + r.tls + "listeners:\n"
	for i, x := range d.at {
		if !x.open {
			continue
		}
		text += "  - url: " + urls[i] + "\n"
		if x.method != "" {
			text += "    authentication: [" + x.method + "]\n"
		}
		if x.mode != 0 {
			text += fmt.Sprintf("    socket: {mode: '%04o'}\n", x.mode)
		}
		if x.certs == "required" {
			text += "    tls: {client_certs: required, client_ca: ca.crt}\n"
		}
	}
	text += "  - url: " + last + "\n"
	switch {
	case d.general != "":
		text += "authentication: {methods: [password_file], password_file: users}\n"
	case strings.Contains(text, "password_file"):
		text += "authentication: {password_file: users}\n"
	default:
		text += "allow_unauthenticated: true\n"
	}
	return text
}

// TestListenersObeyTheFile goes through all ordered pairs of some configurations. Each is first tried with a listener
// that cannot be opened, or as an empty file. After each reload the sockets and the connected clients must be those
// of the file in force.
func TestListenersObeyTheFile(t *testing.T) {
	t.Parallel()
	r := startReloading(t, "")
	r.users("users", "ada")
	dir, err := os.MkdirTemp("", "m") // short enough for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	conf, err := client.LoadTLS(client.TLSFiles{CAs: []string{r.path("ca.crt")}})
	if err != nil {
		t.Fatal(err)
	}
	urls := [3]string{"unix://" + filepath.Join(dir, "a"), "unix://" + filepath.Join(dir, "b"), "tls://localhost:0"}
	addresses := urls
	type visit struct {
		door int
		user string
	}
	connected := map[visit]*client.Client{}
	defer func() {
		for _, c := range connected {
			c.Close()
		}
	}()
	var now doors
	sequence := doorPairs()
	for step := range 2 * len(sequence) {
		before := now
		next := sequence[step/2]
		want := "not reloaded"
		text := next.file(r, urls, "tcp://127.0.0.1:0")
		switch {
		case step%10 == 0:
			text = "# nothing\n"
		case step%2 == 0:
			text = next.file(r, urls, "unix://"+filepath.Join(dir, "missing", "c"))
		default:
			now = next
			want = "reloaded"
		}
		r.write("myelin.yaml", text)
		if got := r.hangUp(`msg="configuration (reloaded|not reloaded)"`); got != want {
			t.Fatalf("got %s, want %s:\n%s\n%s", got, want, text, r.log.String()[r.seen:])
		}
		if now.at[tlsDoor].open && !before.at[tlsDoor].open {
			addresses[tlsDoor] = r.log.awaitAfter(t, r.seen, `msg=listening url=(tls://\S+)`)
		}
		for v, c := range connected {
			if now == before {
				if _, err := c.Publish(r.ctx, &client.Message{Topic: "a", QoS: 1}); err != nil {
					t.Fatalf("%+v is disconnected by a reload that changes nothing: %v\n%s", v, err, text)
				}
				continue
			}
			if !now.admits(v.door, v.user) || now.at[v.door].mode != before.at[v.door].mode {
				select {
				case <-c.Done():
				case <-r.ctx.Done():
					t.Fatalf("from %+v to %+v: %+v stays connected", before, now, v)
				}
			}
			c.Close()
			delete(connected, v)
		}
		for i, x := range now.at {
			if i == tlsDoor && !x.open {
				continue // another program may have its port now
			}
			var mode fs.FileMode
			if info, err := os.Stat(strings.TrimPrefix(urls[i], "unix://")); err == nil {
				mode = info.Mode().Perm()
			}
			if mode != x.mode {
				t.Fatalf("from %+v to %+v: socket %d has the mode %o, want %o", before, now, i, mode, x.mode)
			}
			for _, user := range []string{"", "ada", "eve"} {
				o := client.Options{NoReconnect: true, Username: user}
				if user != "" {
					o.Password = []byte("secret")
				}
				if i == tlsDoor {
					o.TLS = conf
				}
				c, err := dialPatiently(r.ctx, addresses[i], o)
				if err == nil && connected[visit{i, user}] == nil {
					connected[visit{i, user}] = c
				} else if err == nil {
					c.Close()
				}
				if want := now.admits(i, user); (err == nil) != want {
					t.Fatalf("from %+v to %+v: listener %d answers %q with %v, want admitted: %t", before, now, i, user, err, want)
				}
			}
		}
	}
}
