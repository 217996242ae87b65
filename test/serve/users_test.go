package serve

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/cluster/mesh"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
)

// site is one broker, or the nodes of a cluster, with a password file each.
type site struct {
	t     *testing.T
	ctx   context.Context
	nodes []*siteNode
}

type siteNode struct {
	users   string // the password file
	file    string // the configuration, or ""
	flags   []config.Flag
	log     *logged
	signals chan os.Signal
	url     string
	stop    func()
}

// TestDeletedUsers plays its stories one after the other, with a broker on disk and with three nodes.
func TestDeletedUsers(t *testing.T) {
	onBothSites(t, func(t *testing.T, size int) {
		s := newSite(t, size)
		defer s.stop()
		s.passwd(password("ada"), password("eve"), password("watcher"))
		s.start()
		aBrokenFileCostsNoSession(t, s)
		aDeletedUserLeavesNothing(t, s)
		aUserIsDeletedWithAnEditor(t, s)
	})
}

// onBothSites runs a test with three nodes and with one broker. Only the broker runs in parallel with other tests: on a
// busy machine, nodes that share the threads of this process with them cannot elect a leader.
func onBothSites(t *testing.T, test func(t *testing.T, size int)) {
	t.Run("3 nodes", func(t *testing.T) {
		need.Long(t)
		test(t, 3)
	})
	t.Parallel()
	t.Run("1 node", func(t *testing.T) { test(t, 1) })
}

func newSite(t *testing.T, size int) *site {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	s := &site{t: t, ctx: ctx}
	var join []string
	for range size {
		address, err := port.Free()
		if err != nil {
			t.Fatal(err)
		}
		join = append(join, address)
	}
	secret := filepath.Join(t.TempDir(), "cluster.secret")
	must(os.WriteFile(secret, []byte(mesh.NewSecret()), 0o600))
	for i := range size {
		n := &siteNode{users: filepath.Join(t.TempDir(), "users"), stop: func() {}}
		settings := map[string]string{
			"data": t.TempDir(), "listen": "tcp://127.0.0.1:0", "http-listen": "off", "authentication-methods": "password_file",
			"authentication-password-file": n.users,
		}
		if size > 1 {
			settings["cluster-name"], settings["cluster-listen"], settings["join"] = fmt.Sprint("n", i), join[i], strings.Join(join, ",")
			settings["cluster-secret-file"] = secret
		}
		for name, value := range settings {
			n.flags = append(n.flags, config.Flag{Name: name, Value: value})
		}
		s.nodes = append(s.nodes, n)
	}
	return s
}

func password(user string) auth.Change {
	return auth.Change{User: user, Password: []byte("secret"), Hash: auth.SHA512}
}

func (s *site) start() {
	s.launch()
	s.awaitListeners()
}

// launch starts the nodes without waiting for them.
func (s *site) launch() {
	for _, n := range s.nodes {
		n.log = new(logged)
		n.signals = make(chan os.Signal)
		load := func() (config.Config, error) {
			c, faults := loadConfig(n.file, nil, n.flags)
			if len(faults) > 0 {
				return c, faults
			}
			return c, nil
		}
		c, err := load()
		if err != nil {
			s.t.Fatal(err)
		}
		n.stop = background.Start(context.Background(), func(ctx context.Context) {
			if err := daemon.Serve(ctx, process(n.log, nil, n.signals), c, load); err != nil {
				s.t.Log(err)
			}
		})
	}
}

func (s *site) awaitListeners() {
	for _, n := range s.nodes {
		s.await("msg=listening url=tcp", n)
		n.url = n.log.await(s.t, `msg=listening url=(tcp://[0-9.:]+)`)
	}
}

func (s *site) stop() {
	for _, n := range s.nodes {
		go n.stop() // all at once
	}
	for _, n := range s.nodes {
		n.stop()
	}
}

// passwd changes the file of each node on its own, so that their hashes differ.
func (s *site) passwd(changes ...auth.Change) {
	for _, c := range changes {
		for _, n := range s.nodes {
			if _, err := auth.Edit(n.users, []auth.Change{c}); err != nil {
				s.t.Fatal(err)
			}
		}
	}
}

// edit replaces what matches a pattern in each file, as an editor would. undo restores the files.
func (s *site) edit(pattern, with string) (undo func()) {
	write := func(n *siteNode, text []byte) {
		if err := os.WriteFile(n.users, text, 0o600); err != nil {
			s.t.Fatal(err)
		}
	}
	old := map[*siteNode][]byte{}
	for _, n := range s.nodes {
		old[n], _ = os.ReadFile(n.users)
		write(n, regexp.MustCompile(pattern).ReplaceAll(old[n], []byte(with)))
	}
	return func() {
		for n, text := range old {
			write(n, text)
		}
	}
}

func (s *site) reload() {
	for _, n := range s.nodes {
		before := len(n.log.String())
		n.signals <- syscall.SIGHUP
		n.log.awaitAfter(s.t, before, `configuration (not )?reloaded`)
	}
}

// await waits until one of the nodes has logged a text.
func (s *site) await(text string, nodes ...*siteNode) {
	s.t.Helper()
	for !slices.ContainsFunc(nodes, func(n *siteNode) bool { return strings.Contains(n.log.String(), text) }) {
		select {
		case <-s.ctx.Done():
			s.t.Fatalf("no %s in the log:\n%s", text, nodes[0].log)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// awaitEnd waits until a node has ended the session.
func (s *site) awaitEnd(clientID string) {
	s.t.Helper()
	s.await(`its user was deleted" client=`+clientID+" ", s.nodes...)
}

// dial connects to a node, which may not have a majority yet.
func (s *site) dial(node int, user string, o client.Options) *client.Client {
	s.t.Helper()
	o.Username = user
	o.Password = []byte("secret")
	o.NoReconnect = true
	for {
		c, err := dialPatiently(s.ctx, s.nodes[node%len(s.nodes)].url, o)
		if err == nil {
			s.t.Cleanup(func() { c.Close() })
			return c
		}
		if s.ctx.Err() != nil || !strings.Contains(err.Error(), "0x88") {
			s.t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// device connects a durable session with a will, and subscribes to its own topic.
func (s *site) device(user, clientID string, willDelay uint32) *client.Client {
	s.t.Helper()
	will := packet.Message{Topic: "wills/" + clientID, Payload: []byte("x"), QoS: 1, Retain: true}
	c := s.dial(0, user, client.Options{
		ClientID: clientID, SessionExpiry: 24 * time.Hour,
		Will: &packet.Will{Message: will, Delay: willDelay},
	})
	if _, err := c.Subscribe(s.ctx, func(*client.Received) {}, client.Filter("to/"+clientID, 1)); err != nil {
		s.t.Fatal(err)
	}
	return c
}

// absent leaves such a session behind. Its will is due in an hour, or when the session ends.
func (s *site) absent(user, clientID string) {
	s.t.Helper()
	if err := s.device(user, clientID, 3600).DisconnectWith(s.ctx, &packet.Disconnect{Code: packet.DisconnectWithWillMessage}); err != nil {
		s.t.Fatal(err)
	}
}

// collects publishes a message for a session, and reports whether anybody has subscribed to it.
func (s *site) collects(clientID string) bool {
	s.t.Helper()
	r, err := s.dial(1, "watcher", client.Options{}).Publish(s.ctx, &client.Message{Topic: "to/" + clientID, QoS: 1})
	if err != nil {
		s.t.Fatal(err)
	}
	return r.Code != packet.NoMatchingSubscribers
}

// resumes reports whether a user finds a session, at the last node.
func (s *site) resumes(user, clientID string) bool {
	s.t.Helper()
	c := s.dial(2, user, client.Options{ClientID: clientID, SessionExpiry: time.Hour})
	defer c.Disconnect(s.ctx)
	session, _ := c.Session()
	return session.Connack.SessionPresent
}

// wills returns the topics of the wills that were published.
func (s *site) wills() (topics []string) {
	s.t.Helper()
	c := s.dial(1, "watcher", client.Options{})
	got := make(chan string, 10)
	if _, err := c.Subscribe(s.ctx, func(m *client.Received) { got <- m.Topic }, client.Filter("wills/+", 1)); err != nil {
		s.t.Fatal(err)
	}
	if _, err := c.Publish(s.ctx, &client.Message{Topic: "wills/end", QoS: 1}); err != nil {
		s.t.Fatal(err)
	}
	for {
		select {
		case <-s.ctx.Done():
			s.t.Fatal("the last message is missing")
		case name := <-got:
			if name == "wills/end" {
				return topics
			}
			topics = append(topics, name)
		}
	}
}

func aBrokenFileCostsNoSession(t *testing.T, s *site) {
	s.absent("eve", "kept")
	for _, x := range [][2]string{{`(?s).*`, ""}, {`(?s).*`, "junk"}, {`eve:.*`, "eve:$$6$$cut"}, {`eve:.*\n`, ""}} {
		undo := s.edit(x[0], x[1])
		s.reload()
		if !s.collects("kept") {
			t.Errorf("the session stops collecting when %q becomes %q", x[0], x[1])
		}
		undo()
		s.reload()
	}
	if !s.resumes("eve", "kept") {
		t.Error("the session is lost")
	}
}

func aDeletedUserLeavesNothing(t *testing.T, s *site) {
	s.absent("eve", "away")
	s.absent("ada", "other")
	connected := s.device("eve", "here", 0)
	s.passwd(auth.Change{User: "eve", Delete: true})
	s.reload()
	<-connected.Done()
	s.awaitEnd("away")
	s.awaitEnd("here")
	if away, here, other := s.collects("away"), s.collects("here"), s.collects("other"); away || here || !other {
		t.Errorf("away collects: %t, here: %t, other: %t; want only other", away, here, other)
	}

	s.passwd(password("eve"))
	s.reload()
	s.absent("eve", "second")
	s.stop()
	s.passwd(password("eve"), auth.Change{User: "eve", Delete: true}, password("eve"), password("ada"))
	undo := s.edit(`ada:.*\n`, "")
	s.start()
	s.awaitEnd("second")
	if s.resumes("eve", "second") {
		t.Error("a user that was replaced while the broker was down has passed on its session")
	}
	undo()
	s.reload()
	if !s.resumes("ada", "other") {
		t.Error("a new password, or a start without its line, has cost a session")
	}
	if wills := s.wills(); len(wills) > 0 {
		t.Errorf("got wills %v, want none published", wills)
	}
}

func aUserIsDeletedWithAnEditor(t *testing.T, s *site) {
	s.absent("eve", "gone")
	s.absent("ada", "replaced")
	connected := s.device("eve", "present", 0)
	s.edit(`(?m)^(eve|ada):.*\n`, "")
	s.reload()
	<-connected.Done()
	s.passwd(password("ada"))
	s.reload()
	if len(s.nodes) > 1 { // only the node whose file had the old user knows that it was replaced
		s.awaitEnd("replaced")
	}
	if s.resumes("ada", "replaced") {
		t.Error("a new user has inherited a session")
	}
	same, err := os.ReadFile(s.nodes[len(s.nodes)-1].users)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range s.nodes {
		if err := os.WriteFile(n.users, same, 0o600); err != nil { // the sessions of missing users stay while the files differ
			t.Fatal(err)
		}
		n.flags = append(n.flags, config.Flag{Name: "authentication-keep-missing", Value: "0"})
	}
	s.reload()
	s.awaitEnd("gone")
	s.awaitEnd("present")
	if wills := s.wills(); len(wills) > 0 || s.collects("gone") {
		t.Errorf("published %v, or the session still collects", wills)
	}
	if !s.resumes("ada", "replaced") {
		t.Error("the new user has lost its own session")
	}
}

// TestLimitOfExpiryAtRestart sets limits.max_session_expiry for sessions whose clients have left before.
func TestLimitOfExpiryAtRestart(t *testing.T) {
	onBothSites(t, func(t *testing.T, size int) {
		s := newSite(t, size)
		defer s.stop()
		s.passwd(password("ada"), password("watcher"))
		s.start()
		s.absent("ada", "away")
		s.stop()
		for _, n := range s.nodes {
			n.flags = append(n.flags, config.Flag{Name: "limits-max-session-expiry", Value: "1s"})
		}
		s.start()
		for s.collects("away") {
			time.Sleep(50 * time.Millisecond)
		}
		if wills := s.wills(); len(wills) != 1 {
			t.Errorf("published %v, want the will of the session that has ended", wills)
		}
	})
}
