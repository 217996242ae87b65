package serve

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/access/scram"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
)

const (
	keptKey = "an-example-secret-of-more-than-32-bytes"
	lostKey = "another-example-secret-of-more-than-32-bytes"

	onlyTheEnd = `[{allow: both, topics: ["end/%u"]}]`
)

// rightsSite is a site with all methods of authentication, for TestEndedRights.
type rightsSite struct {
	*site
	dir     string
	ca      *pki.Authority
	devices []*device

	// What applyFiles writes.
	denied, deniedWills []string // users
	revoked             []*x509.Certificate
}

// device is one case of that test. Its name is that of its user and its role.
type device struct {
	name string
	credential
	ending
	leaf *pki.Leaf
	conn *raw.Conn
}

// must ends a step of the test that runs in any goroutine. rightsSite.each reports it.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func newRightsSite(t *testing.T, size int) *rightsSite {
	s := &rightsSite{site: newSite(t, size), dir: t.TempDir()}
	s.ca = pki.New(s.dir, "ca")
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q struct{ Username, Password string }
		_ = json.NewDecoder(r.Body).Decode(&q) // then it refuses
		fmt.Fprintf(w, `{"allow": %t, "roles": [%q]}`, q.Password == "for the service", q.Username)
	}))
	t.Cleanup(service.Close)
	server := s.ca.Server("localhost", "127.0.0.1")
	s.write("kept.key", keptKey)
	s.write("lost.key", lostKey)
	s.write("myelin.yaml", fmt.Sprintf(`
identity: {enabled: true}
authentication: {methods: [certificate, identity, password_file, scram, jwt, http], slow_down: 0}
authorization: {policy: rules.yaml}
jwt: {keys: [kept.key, lost.key], roles: roles}
auth_http: {url: %q}
http: {listen: "127.0.0.1:0"}
listeners:
  - url: tcp://127.0.0.1:0
    authentication: [identity, password_file, scram, jwt, http]
  - url: tls://127.0.0.1:0
    tls: {cert: [%q], key: [%q], client_ca: %q, client_certs: required, username_from: cn, roles: [certified], crl: [ca.crl]}
`, service.URL, server.Cert, server.Key, s.ca.File))
	for _, n := range s.nodes {
		n.file = filepath.Join(s.dir, "myelin.yaml")
		n.flags = slices.DeleteFunc(n.flags, func(f config.Flag) bool {
			return f.Name == "listen" || f.Name == "http-listen" || f.Name == "authentication-methods"
		})
	}
	return s
}

func (s *rightsSite) write(name, text string) {
	must(os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

func (s *rightsSite) writeFiles() {
	list := func(names []string) string { return strings.Join(append([]string{"unused"}, names...), ", ") }
	var filed []string
	for _, d := range s.devices {
		if d.inFile() {
			filed = append(filed, d.name)
		}
	}
	s.write("rules.yaml", fmt.Sprintf(`
rules:
  - {deny: both, users: [%s], topics: ["to/#", "wills/#"]}
  - {deny: both, users: [%s], topics: ["wills/#"]}
  - {allow: both, users: [%s], topics: ["to/%%u/#", "wills/%%u/#", "end/%%u"]}
  - {allow: both, users: [watcher], topics: ["#"]}
`, list(s.denied), list(s.deniedWills), list(filed)))
	s.ca.Revoke("ca.crl", time.Now().Add(time.Hour), s.revoked...)
}

func (s *rightsSite) applyFiles() {
	s.writeFiles()
	s.reload()
}

// open starts the site, and gives each device its credentials.
func (s *rightsSite) open() {
	s.passwd(password("watcher"))
	for _, d := range s.devices {
		switch d.method {
		case auth.PasswordFile, auth.SCRAM:
			c := password(d.name)
			c.SCRAM = d.method == auth.SCRAM
			s.passwd(c)
		case auth.Certificate:
			d.leaf = s.ca.Client(d.name)
		}
	}
	s.writeFiles()
	s.restart()
	file := ""
	for _, name := range append([]string{"certified"}, s.names()...) {
		file += fmt.Sprintf(`{"role": %q, "rules": [{"allow": "both", "topics": ["to/%%u/#", "wills/%%u/#", "end/%%u"]}]}`+"\n", name)
	}
	filed, err := os.ReadFile(s.nodes[0].users)
	must(err)
	hash := regexp.MustCompile(`watcher:(.*)`).FindSubmatch(filed)[1] // a fast one of the same password
	for _, d := range s.devices {
		switch {
		case d.method == auth.Identity:
			file += fmt.Sprintf(`{"user": %q, "roles": [%[1]q], "hash": %q}`+"\n", d.name, hash)
		case d.stored:
			file += fmt.Sprintf(`{"user": %q, "roles": [%[1]q], "methods": [%q]}`+"\n", d.name, d.method)
		}
	}
	s.ctl("access-import", values{"file": file})
}

func (s *rightsSite) names() (all []string) {
	for _, d := range s.devices {
		all = append(all, d.name)
	}
	return all
}

// restart starts the nodes, and waits until each takes clients.
func (s *rightsSite) restart() {
	s.start()
	for i := range s.nodes {
		s.dial(i, "watcher", client.Options{}).Close()
	}
}

// each runs a step for several devices at a time, so that they share the waits for the disk.
func (s *rightsSite) each(step func(*device)) {
	for some := range slices.Chunk(s.devices, 8) {
		var wg sync.WaitGroup
		for _, d := range some {
			wg.Go(func() {
				defer func() {
					if err := recover(); err != nil {
						s.t.Errorf("%s: %v", d.name, err)
					}
				}()
				step(d)
			})
		}
		wg.Wait()
	}
	if s.t.Failed() {
		s.t.FailNow()
	}
}

// openConn makes a network connection. leaf may be nil.
func (s *rightsSite) openConn(node int, leaf *pki.Leaf) (*raw.Conn, error) {
	n := s.nodes[node]
	v := &raw.Client{ConnectTimeout: time.Minute, Timeout: time.Minute, MaxQoS: 2, MaxPacket: 1 << 20}
	url := n.url
	if leaf != nil {
		url = n.log.await(s.t, `msg=listening url=(tls://[0-9.:]+)`)
		v.Net.TLS = &tls.Config{RootCAs: pki.Pool(s.ca), Certificates: []tls.Certificate{leaf.TLS}}
	}
	var err error
	v.Server, err = dial.Parse(url)
	must(err)
	c, err := v.Open(s.ctx, packet.V5)
	if err == nil {
		s.t.Cleanup(c.Abort)
	}
	return c, err
}

// connect returns nil if the device is refused. Like a real one, it tries again while the machine is too busy.
func (d *device) connect(s *rightsSite, node int, session string, will *packet.Will) *raw.Conn {
	for begin := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		c := d.handshake(s, node, session, will)
		if c == nil {
			return nil
		}
		code := c.Connack.Code
		if (code != packet.ServerBusy && code != packet.ServerUnavailable) || time.Since(begin) > 2*time.Minute {
			return admitted(c, code)
		}
		c.Abort()
	}
}

// handshake returns a connection with its CONNACK, or nil if TLS refuses the device.
func (d *device) handshake(s *rightsSite, node int, session string, will *packet.Will) *raw.Conn {
	k := packet.Connect{ClientID: d.name + "." + session, SessionExpiry: 86400, KeepAlive: 600, Will: will}
	k.Username = d.name
	k.HasUsername = true
	switch d.method {
	case auth.Identity, auth.PasswordFile:
		k.Password = []byte("secret")
	case auth.Service:
		k.Password = []byte("for the service")
	case auth.JWT:
		key := map[bool]string{false: keptKey, true: lostKey}[d.ending.name == "key"]
		k.Password = []byte(token(key, fmt.Sprintf(`{"sub": %q, "exp": 4102444800, "roles": [%[1]q]}`, d.name)))
	}
	k.HasPassword = k.Password != nil
	c, err := s.openConn(node, d.leaf)
	if err == nil && d.method == auth.SCRAM {
		return s.proveWithSCRAM(c, k)
	}
	if err == nil {
		err = c.Handshake(s.ctx, k)
	}
	if err != nil && d.ending.name == "crl" { // TLS refuses it
		return nil
	}
	must(err)
	return c
}

func admitted(c *raw.Conn, code packet.Reason) *raw.Conn {
	switch code {
	case packet.Success:
		return c
	case packet.NotAuthorized, packet.BadUserNameOrPassword:
		return nil
	}
	panic(code.String())
}

func (s *rightsSite) proveWithSCRAM(c *raw.Conn, k packet.Connect) *raw.Conn {
	proof := scram.Client{User: k.Username, Password: []byte("secret")}
	k.Version, k.AuthMethod, k.HasAuthMethod, k.AuthData = packet.V5, scram.Method, true, proof.First()
	must(c.Send(s.ctx, &k))
	p, err := c.NextPacket(s.ctx)
	must(err)
	if refusal, ok := p.(*packet.Connack); ok {
		c.Connack = *refusal
		return c
	}
	final, err := proof.Final(p.(*packet.Auth).Data)
	must(err)
	must(c.Send(s.ctx, &packet.Auth{Code: packet.ContinueAuthentication, Method: scram.Method, Data: final}))
	must(c.ReadConnack(s.ctx))
	return c
}

func (d *device) mustConnect(s *rightsSite, session string, will *packet.Will) *raw.Conn {
	c := d.connect(s, 0, session, will)
	if c == nil {
		panic("the device is refused before its right has ended")
	}
	return c
}

func (s *rightsSite) subscribe(c *raw.Conn, filter string) {
	codes, err := c.Subscribe(s.ctx, 2, filter)
	must(err)
	if codes[0].Failed() {
		panic("the subscription to " + filter + " is refused")
	}
}

func (s *rightsSite) publish(topic string, q packet.QoS) {
	s.ctl("publish", values{"topic": topic, "payload": topic, "qos": q})
}

// received returns how many messages a connection gets before one that is published now.
func (s *rightsSite) received(d *device, c *raw.Conn) (n int) {
	s.subscribe(c, "end/"+d.name)
	s.publish("end/"+d.name, 1)
	for ; ; n++ {
		m, err := c.NextMessage(s.ctx)
		must(err)
		if string(m.Topic()) == "end/"+d.name {
			must(c.Acknowledge(s.ctx, m))
			return n
		}
	}
}

// ask runs an operation at the last node.
func (s *rightsSite) ask(name string, v values, answer any) error {
	o := operation(name)
	return api.Local(s.dataOf(len(s.nodes)-1)).Call(s.ctx, o, v, answer)
}

func (s *rightsSite) hasSession(clientID string) bool {
	var page api.Page[struct{}]
	must(s.ask("clients", values{"match": clientID}, &page))
	return len(page.Items) > 0
}

func (s *rightsSite) retained(filter string) (topics []string) {
	var page api.Page[struct{ Topic string }]
	must(s.ask("retained", values{"filter": filter, "limit": 1000}, &page))
	for _, m := range page.Items {
		topics = append(topics, m.Topic)
	}
	return topics
}
