//go:build conformance

package conformance

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// aclCases test what a broker does with an ACL or a password file. Each has a broker of its own.
func aclCases() []testCase {
	return []testCase{
		{"acl-publish-denied", all, aclPublishDenied},
		{"acl-empty", since, aclEmpty},
		{"acl-retained-after-revocation", since, aclRetainedAfterRevocation},
		{"acl-subscription-revoked", since, aclSubscriptionRevoked},
		{"password-file-malformed", since, passwordFileMalformed},
	}
}

// The parts of the ACL files. The topic "revoked" shows whether the broker has loaded the file with the denials.
const (
	allowAll      = "  - {allow: both, topics: ['#']}\n"
	denyPublish   = "  - {deny: publish, topics: [door]}\n"
	denySubscribe = "  - {deny: subscribe, topics: [door]}\n"
	denyMarker    = "  - {deny: subscribe, topics: [revoked]}\n"
)

// guarded is a broker with an ACL file.
type guarded struct {
	*process
	file string
}

func (e *env) withACL(text string) guarded {
	e.Helper()
	file := filepath.Join(e.TempDir(), "rules.yaml")
	e.writeFile(file, text)
	return guarded{e.own("--authorization-policy", file), file}
}

// writeFile replaces a file in one step, so that the broker never reads a part of it.
func (e *env) writeFile(file, text string) {
	e.Helper()
	if err := os.WriteFile(file+".new", []byte(text), 0o600); err != nil {
		e.Fatal(err)
	}
	if err := os.Rename(file+".new", file); err != nil {
		e.Fatal(err)
	}
}

// revoke replaces the ACL with one that allows all but the denial, and waits until the broker has loaded it.
func (g guarded) revoke(e *env, denial string) {
	e.Helper()
	c := g.in(e, connect{})
	c.want("revoked", 0)
	e.writeFile(g.file, "rules:\n"+denial+denyMarker+allowAll)
	if err := g.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		e.Fatal(err)
	}
	e.eventually("the new ACL applies", func() bool { return c.subscribe(nil, filter{"revoked", 0}).codes[0] >= 0x80 })
}

func (e *env) eventually(what string, done func() bool) {
	e.Helper()
	for began := time.Now(); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > 4*patience {
			e.Fatalf("gave up waiting until %s", what)
		}
	}
}

// publishDenied publishes a message that the ACL denies. MQTT 5.0 reports that; earlier versions acknowledge it.
func (c *client) publishDenied(m message) {
	c.e.Helper()
	var want byte
	if c.v == v5 && m.qos > 0 {
		want = 0x87
	}
	if code := c.publish(m); code != want {
		c.e.Errorf("%s at QoS %d: got the code %#x, want %#x", m.topic, m.qos, code, want)
	}
}

// aclPublishDenied: a denied message is acknowledged, and neither delivered nor retained.
func aclPublishDenied(e *env) {
	p := e.withACL("rules:\n" + denyPublish + allowAll)
	pub := p.in(e, connect{})
	sub := p.in(e, connect{})
	sub.want("door", 2)
	for qos := byte(0); qos <= 2; qos++ {
		pub.publishDenied(message{topic: "door", payload: "open", qos: qos, retain: true})
		sub.nothing(pub, qos)
	}
	late := p.in(e, connect{})
	late.want("door", 1)
	late.nothing(pub, 1)
}

// aclEmpty: an ACL without rules allows nothing. With an empty file, the broker does not start.
func aclEmpty(e *env) {
	for _, text := range []string{"# only a comment\n", "rules: []\n"} {
		c := e.withACL(text).in(e, connect{})
		if p := c.subscribe(nil, filter{"door", 1}, filter{"#", 1}); p.codes[0] < 0x80 || p.codes[1] < 0x80 {
			e.Errorf("ACL %q: got %s, want both subscriptions refused", text, p)
		}
		c.publishDenied(message{topic: "door", payload: "open", qos: 1})
	}
	dir := e.TempDir()
	e.writeFile(filepath.Join(dir, "rules.yaml"), "")
	p, err := startOnce(dir, "--authorization-policy", "rules.yaml")
	if err == nil {
		e.Fatalf("the broker starts with an empty ACL file (stopping it: %v)", p.stop())
	}
	if !strings.Contains(err.Error(), "the ACL file is empty") {
		e.Errorf("got %v, want that the empty file is refused", err)
	}
}

// aclRetainedAfterRevocation: a retained message was allowed when it was published, so it stays. Its publisher can no
// longer replace or clear it.
func aclRetainedAfterRevocation(e *env) {
	p := e.withACL("rules:\n" + allowAll)
	pub := p.in(e, connect{})
	pub.publish(message{topic: "door", payload: "closed", qos: 1, retain: true})
	p.revoke(e, denyPublish)
	e.eventually("the publisher is denied", func() bool {
		return pub.subscribe(nil, filter{"revoked", 0}).codes[0] >= 0x80
	})
	for _, payload := range []string{"open", ""} {
		pub.publishDenied(message{topic: "door", payload: payload, qos: 1, retain: true})
		sub := p.in(e, connect{})
		sub.want("door", 1)
		sub.receive("closed")
	}
}

// aclSubscriptionRevoked: a subscription that the ACL no longer allows delivers nothing, not even what was queued for
// an offline client.
func aclSubscriptionRevoked(e *env) {
	p := e.withACL("rules:\n" + allowAll)
	pub := p.in(e, connect{})
	online := p.in(e, connect{})
	offline := p.in(e, lasting(e.unique()))
	online.want("door", 1)
	offline.want("door", 1)
	offline.disconnect()
	pub.publish(message{topic: "door", payload: "before", qos: 1})
	online.receive("before")

	p.revoke(e, denySubscribe)
	online.want(online.fence(), 1)
	e.eventually("the connected client gets no more messages", func() bool {
		pub.publish(message{topic: "door", payload: "meanwhile", qos: 1})
		pub.publish(message{topic: online.fence(), payload: "fence", qos: 1})
		first := online.message()
		online.finish(first)
		if first.payload == "meanwhile" {
			online.receive("fence")
		}
		return first.payload == "fence"
	})
	pub.publish(message{topic: "door", payload: "after", qos: 1})
	online.nothing(pub, 1)
	p.in(e, lasting(offline.id)).nothing(pub, 1)
}

// passwordFileMalformed: the user of a malformed line is refused, and the other users can still log in.
func passwordFileMalformed(e *env) {
	file := e.passwordFile()
	valid, err := os.ReadFile(file)
	if err != nil {
		e.Fatal(err)
	}
	e.writeFile(file, "\nbare\nempty:\ndamaged:$7$101$\n"+string(valid))
	p := e.own("--authentication-methods", "password_file", "--authentication-password-file", file,
		"--authentication-slow-down", "0")
	logins := []connect{{}}
	for _, user := range []string{"bare", "empty", "damaged"} {
		logins = append(logins, connect{user: &user}, connect{user: &user, password: new("")},
			connect{user: &user, password: new("$7$101$")})
	}
	for _, k := range logins {
		c := p.at(e)
		c.hail(k)
		c.refused(4, 5, 0x86, 0x87)
	}
	p.in(e, connect{user: new("ada"), password: new(adaPassword)}).alive()
}
