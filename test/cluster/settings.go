package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/client"
)

// The users of the password file.
const (
	deviceUser = "device"
	guestUser  = "guest"
	password   = "torture"
)

// storedUser is in the catalog of the cluster, with a role for all topics.
const storedUser = "stored"

// minFree is the free space below which a disk counts as full.
const minFree = 64 << 20

const rules = `rules:
  - {deny: subscribe, users: [guest], topics: [stream/0, stream/1]}
  - {allow: subscribe, users: [guest], topics: ["stream/#"]}
  - {allow: both, users: [device], topics: ["#"]}
  - {allow: subscribe, users: [device], topics: ["$SYS/clients/+", "$outcomes/#"]}
  - {allow: both, anonymous: true, topics: ["#", "$SYS/#"]} # for package roster
`

// forwards is the configuration file of the nodes. The short keep alive lets the bridge notice a cut.
const forwards = `bridges:
  - {name: far, url: "mqtt://%s", client_id: bridge, username: %s, password: %s, keep_alive: 5s, retain: false, out: ["stream/#"]}
sinks:
  - {name: hook, topics: ["stream/#"], http: {url: "http://%s/", batch: true, json: {topic: topic, payload: text}}}
history:
  topics: ["stream/#"]
`

// tracking is added to that file for the nodes that run the current version. The ledger has room for a long run.
const tracking = `messages:
  - {topics: [` + commandTopic + `], track: true}
outcomes: {max_size: 1GiB}
`

func login(o client.Options) client.Options {
	o.Username = deviceUser
	o.Password = []byte(password)
	return o
}

func (s *suite) file(name string) string { return filepath.Join(s.o.dir, name) }

// writeSettings writes the files that all brokers share.
func (s *suite) writeSettings() {
	for _, user := range []string{deviceUser, guestUser} {
		s.execute(s.o.program, "passwd", "-b", "-H", "sha512", s.file("passwords"), user, password) // the cheapest hash
	}
	s.check(os.WriteFile(s.file("policy.yaml"), []byte(rules), 0o600))
	config := fmt.Appendf(nil, forwards, s.far.address(), deviceUser, password, s.hookAddress())
	s.check(os.WriteFile(s.file("forwards.yaml"), config, 0o600))
	s.check(os.WriteFile(s.file("tracking.yaml"), append(config, tracking...), 0o600))
}

// arguments returns the command line of a broker.
func (s *suite) arguments(n *node) []string {
	args := []string{
		"serve", "--data", n.data(), "--listen", "tcp://" + n.address(), "--http-listen", "off",
		"--queue-max-messages", fmt.Sprint(n.queueLimit), "--disk-min-free", fmt.Sprint(minFree>>20, "MiB"),
	}
	if n == s.spare || slices.Contains(s.nodes, n) {
		args = append(args, s.userFlags...)
		if n.program == s.o.program {
			args = append(args, "--config", s.file("tracking.yaml"), "--sys-clients")
		} else { // the previous version may lack these settings
			args = append(args, "--config", s.file("forwards.yaml"))
		}
	}
	// These come later, so they override those in userFlags.
	args = append(args, "--authentication-methods", "password_file,anonymous", "--authentication-password-file", s.file("passwords"),
		"--authorization-policy", s.file("policy.yaml"), "--authorization-subscribe", "filter")
	if n.join == nil {
		return args
	}
	var join []string
	for _, other := range n.join {
		join = append(join, other.host+":7883")
	}
	return append(args, "--cluster-name", n.memberName(), "--cluster-listen", n.host+":7883", "--join", strings.Join(join, ","),
		"--cluster-secret-file", s.file("secret"))
}
