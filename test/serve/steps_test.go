package serve

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/parts"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// The tests in this file follow the steps of hints and guides, and then account for messages and users.

// newSiteWithUsers returns a site that stores users.
func newSiteWithUsers(t *testing.T, size int) *site {
	s := newSite(t, size)
	s.passwd(password("filed"))
	for _, n := range s.nodes {
		n.set("identity-enabled", "true")
	}
	return s
}

// tryCommand runs a command line of the program.
func tryCommand(t *testing.T, input io.Reader, args ...string) (code int, out, notes string) {
	var stdout, stderr logged
	code = cli.Run(t.Context(), cli.Process{Args: args, Stdin: input, Stdout: &stdout, Stderr: &stderr, Parts: parts.All()})
	return code, stdout.String(), stderr.String()
}

// command runs a command line that must succeed, and returns its output.
func command(t *testing.T, args ...string) string {
	t.Helper()
	code, out, notes := tryCommand(t, strings.NewReader(""), args...)
	if code != 0 {
		t.Fatalf("%q ends with %d: %s", args, code, notes)
	}
	return out
}

// failsToStart checks that the first node does not start, and that its error or hint has a text.
func (s *site) failsToStart(want string) {
	s.t.Helper()
	c, faults := loadConfig(s.nodes[0].file, nil, s.nodes[0].flags)
	must(faults.Err())
	err := daemon.Serve(s.ctx, process(io.Discard, nil, nil), c, func() (config.Config, error) { return c, nil })
	if err == nil || !strings.Contains(err.Error()+fault.Of(err)[0].Hint, want) {
		s.t.Fatalf("got %+v, want a refusal with %q", fault.Of(err), want)
	}
}

// only returns a site with some of the nodes.
func (s *site) only(from, to int) *site {
	return &site{t: s.t, ctx: s.ctx, nodes: s.nodes[from:to]}
}

// restartInTurn restarts one node at a time.
func (s *site) restartInTurn(flags map[string]string) {
	for i := range s.nodes {
		s.only(i, i+1).restart(flags)
	}
}

func (s *site) publishTo(user string, payloads ...string) {
	s.t.Helper()
	for _, payload := range payloads {
		s.ctl("publish", values{"topic": "to/" + user, "payload": payload, "qos": 2})
	}
}

// delivers checks that a user from queueFor logs in, and that its session has exactly these messages.
func (s *site) delivers(user string, want ...string) {
	s.t.Helper()
	const last = "the end"
	s.publishTo(user, last)
	arrived := make(chan string, 100)
	c := s.dial(0, user, client.Options{
		ClientID: user, SessionExpiry: time.Hour, OnMessage: func(m *client.Received) { arrived <- string(m.Payload) },
	})
	defer s.leave(c)
	var got []string
	for !slices.Contains(got, last) {
		got = append(got, wait.Receive(s.t, "a message for "+user, arrived))
	}
	if got = got[:len(got)-1]; !slices.Equal(got, want) {
		s.t.Errorf("%s gets %q, want %q", user, got, want)
	}
}

// unreachableURL returns the URL of a reserved port on which nothing listens.
func unreachableURL() string {
	address, err := port.Free()
	must(err)
	return "mqtt://" + address
}

func passwordFile(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "password")
	must(os.WriteFile(file, []byte("secret"), 0o600))
	return file
}

func TestStepsAfterAJoinWithTooManyMessages(t *testing.T) {
	need.Long(t)
	s := newSiteWithUsers(t, 3)
	defer s.stop()
	data := t.TempDir()
	alone := s.newcomer("", data)
	alone.start()
	alone.queueFor("lamp")
	alone.publishTo("lamp", "1", "2", "3")
	kept := []string{"kept/a", "kept/b", "kept/c"}
	for _, topic := range kept {
		alone.ctl("publish", values{"topic": topic, "payload": "x", "qos": 1, "retain": true})
	}
	alone.stop()

	s.restart(map[string]string{"queue-total-messages": "3", "retain-max-messages": "2"})
	s.queueFor("valve")
	s.newcomer("n3", data).failsToStart("raise queue.total_messages")
	s.restartInTurn(map[string]string{"queue-total-messages": "100"})
	s.newcomer("n3", data).failsToStart("the limits in section retain")
	s.restartInTurn(map[string]string{"retain-max-messages": "100"})
	fourth := s.newcomer("n3", data)
	fourth.start()
	defer fourth.stop()

	s.delivers("lamp", "open", "1", "2", "3")
	fourth.delivers("valve", "open")
	for _, topic := range kept {
		s.at(0).shows("retained", nil, topic)
	}
}

func TestStepsFromALeafToANode(t *testing.T) {
	need.Long(t)
	s := newSiteWithUsers(t, 3)
	defer s.stop()
	s.start()
	s.ctl("user-add", values{"user": "far", "password": "secret", "kind": "app"})
	s.queueFor("office")
	leafOf := func(url, name, data string) *site {
		leaf := s.newcomer("", data)
		leaf.restart(map[string]string{
			"leaf-join": url, "leaf-name": "leaf-" + name, "leaf-out": "to/office",
			"leaf-user": "far", "leaf-password-file": passwordFile(t),
		})
		return leaf
	}
	refusedLeaf := func(name, hint string) (data string) {
		data = t.TempDir()
		leaf := leafOf(unreachableURL(), name, data)
		leaf.queueFor(name)
		leaf.publishTo("office", name+" 1", name+" 2")
		leaf.stop()
		s.newcomer(name, data).failsToStart(hint)
		return data
	}

	data := refusedLeaf("oslo", "start it as a leaf to forward them")
	leaf := leafOf(s.nodes[0].url, "oslo", data)
	leaf.at(0).shows("forwards", nil, `"state":"up","backlog":0,`)
	leaf.stop()
	oslo := s.newcomer("oslo", data)
	oslo.start()
	defer oslo.stop()

	data = refusedLeaf("bergen", "start it alone and run `myelin ctl client remove '$leaf'`")
	alone := s.newcomer("", data)
	alone.start()
	command(t, "ctl", "client", "remove", "$leaf", "--data", data)
	alone.stop()
	bergen := s.newcomer("bergen", data)
	bergen.start()
	defer bergen.stop()

	bergen.delivers("office", "open", "oslo 1", "oslo 2")
	s.delivers("oslo", "open")
	s.delivers("bergen", "open")
	if s.knows("$leaf") {
		t.Error("the cluster has the session $leaf")
	}
}

// interruption is an input that calls a function and then fails.
type interruption func()

func (f interruption) Read([]byte) (int, error) {
	f()
	return 0, io.ErrUnexpectedEOF
}

func TestStepsAfterAnInterruptedRestore(t *testing.T) {
	t.Parallel()
	s := newSiteWithUsers(t, 1)
	defer s.stop()
	s.start()
	s.queueFor("lamp")
	s.publishTo("lamp", "1", "2")
	s.ctl("publish", values{"topic": "kept/a", "payload": "x", "qos": 1, "retain": true})
	s.stop()
	dump := []byte(command(t, "store", "dump", s.dataOf(0), "--secrets"))
	file := filepath.Join(t.TempDir(), "dump.jsonl")
	must(os.WriteFile(file, dump, 0o600))

	// A restore that fails cleans up. A copy from the middle of its work is what a killed one leaves behind.
	working := t.TempDir()
	data := t.TempDir()
	snapshot := interruption(func() {
		must(wait.Poll(wait.Patience, func() error { // the store may rename a file meanwhile
			must(os.RemoveAll(data))
			return os.CopyFS(data, os.DirFS(working))
		}))
	})
	tryCommand(t, io.MultiReader(bytes.NewReader(dump[:len(dump)/2]), snapshot), "store", "restore", "-", "--data", working)

	hint := "delete the contents of " + data + ", and restore or import again"
	s.nodes[0].set("data", data)
	s.failsToStart(hint)
	if code, _, notes := tryCommand(t, nil, "store", "restore", file, "--data", data); code != 1 || !strings.Contains(notes, hint) {
		t.Fatalf("a second restore ends with %d and %q, want 1 and %q", code, notes, hint)
	}
	left, err := os.ReadDir(data)
	must(err)
	for _, x := range left {
		must(os.RemoveAll(filepath.Join(data, x.Name())))
	}
	command(t, "store", "restore", file, "--data", data)
	s.start()
	s.delivers("lamp", "open", "1", "2")
	s.at(0).shows("retained", nil, "kept/a")
}

// TestStepsForAMonitorHistoryThatWasSetAside gives two nodes a history of their own. The cluster continues only one.
func TestStepsForAMonitorHistoryThatWasSetAside(t *testing.T) {
	need.Long(t)
	s := newSiteWithUsers(t, 3)
	defer s.stop()
	var runs [2]string
	for i := range runs {
		dir := t.TempDir()
		file := filepath.Join(dir, "monitor.yaml")
		const text = "data: results\nprobes: [{name: door, target: %q, interval: 1s, timeout: 500ms}]"
		must(os.WriteFile(file, fmt.Appendf(nil, text, unreachableURL()), 0o600))
		s.nodes[i].set("monitor-config", file)
		alone := s.newcomer("", t.TempDir())
		alone.restart(map[string]string{"monitor-config": file})
		alone.at(0).shows("export", nil, ",door,")
		alone.stop()
		runs[i] = command(t, "monitor", "export", "--data", filepath.Join(dir, "results"))
	}
	s.start()
	s.queueFor("lamp")
	const hint = "`myelin monitor export --data FOLDER` reads it; delete it"
	s.await(hint, s.nodes...)
	replaced := slices.IndexFunc(s.nodes, func(n *siteNode) bool { return strings.Contains(n.log.String(), hint) })
	folder := s.nodes[replaced].log.await(t, `set aside".* folder=(\S+)`)
	if got := command(t, "monitor", "export", "--data", folder); got != runs[replaced] || !strings.Contains(got, ",door,") {
		t.Errorf("the folder has the runs\n%s\nwant\n%s", got, runs[replaced])
	}
	must(os.RemoveAll(folder))
	s.only(replaced, replaced+1).restart(nil)
	s.at(replaced).shows("export", nil, runs[1-replaced])
	s.delivers("lamp", "open")
}

func TestStepsAfterAForwardWithABacklogIsRemoved(t *testing.T) {
	need.Long(t)
	t.Parallel()
	far := newSiteWithUsers(t, 1)
	defer far.stop()
	far.start()
	far.ctl("user-add", values{"user": "far", "password": "secret", "kind": "app"})
	s := &forwardingSite{site: newSiteWithUsers(t, 1)}
	defer s.stop()
	n := s.nodes[0]
	n.file = filepath.Join(t.TempDir(), "myelin.yaml")
	secret := passwordFile(t)
	configure := func(url string, names ...string) {
		const bridge = "{name: %s, url: %q, username: far, password: {file: %q}, out: [to/%[1]s]},"
		text := ""
		for _, name := range names {
			text += fmt.Sprintf(bridge, name, url, secret)
		}
		must(os.WriteFile(n.file, []byte("bridges: ["+text+"]"), 0o600))
	}
	names := []string{"kept", "pruned"}
	configure(unreachableURL(), names...)
	s.start()
	s.queueFor("pruned") // a local subscriber shares the messages of that bridge
	for _, name := range names {
		far.queueFor(name)
		s.publishTo(name, "1", "2")
	}

	configure("")
	s.reload()
	for _, name := range names {
		s.allShow("forwards", "configure it again, or run `myelin ctl forward prune "+name+"`")
		s.publishTo(name, "while removed")
	}
	s.restart(nil)
	if got := command(t, "ctl", "forward", "prune", "pruned", "--json", "--data", s.dataOf(0)); !strings.Contains(got, `"messages":3`) {
		t.Errorf("got %s, want 3 deleted messages", got)
	}
	configure(far.nodes[0].url, names...)
	s.reload()
	for _, name := range names {
		s.allShow("forwards", `"name":"`+name+`","kind":"bridge","state":"up"`)
		s.publishTo(name, "3")
		s.awaitBacklog(name, 0)
	}
	far.delivers("kept", "open", "1", "2", "3")
	far.delivers("pruned", "open", "3")
	s.delivers("pruned", "open", "1", "2", "while removed", "3")
}

// leader returns the index of the node that leads the cluster.
func (s *site) leader() (index int) {
	s.t.Helper()
	type member struct{ Name, Role string }
	wait.NoError(s.t, "a leader", func() error {
		var members struct{ Items []member }
		if err := api.Local(s.dataOf(0)).Call(s.ctx, operation("cluster"), nil, &members); err != nil {
			return err
		}
		index = slices.IndexFunc(members.Items, func(m member) bool { return m.Role == "leader" })
		if index < 0 || len(members.Items) < len(s.nodes) {
			return fmt.Errorf("the members are %v", members.Items)
		}
		return nil
	})
	return index
}

// TestStepsToShutOutANode changes the authority on three of four nodes, as docs/reference/cluster.md describes. The
// node that they shut out is the leader, so the first node that restarts cannot become ready yet.
func TestStepsToShutOutANode(t *testing.T) {
	need.Long(t)
	all := newSiteWithUsers(t, 4)
	defer all.stop()
	old := pki.New(t.TempDir(), "old")
	next := pki.New(t.TempDir(), "new")
	install := func(s *site, issuer *pki.Authority, trusted ...string) {
		for _, n := range s.nodes {
			dir := filepath.Dir(n.users)
			leaf := issuer.Client("node")
			n.set("cluster-secret-file", "")
			n.set("cluster-cert", pki.Join(filepath.Join(dir, "cert"), leaf.Cert))
			n.set("cluster-key", pki.Join(filepath.Join(dir, "key"), leaf.Key))
			n.set("cluster-ca", pki.Join(filepath.Join(dir, "ca"), trusted...))
		}
	}
	install(all, old, old.File)
	all.start()
	leader := all.leader()
	distrusted := all.only(leader, leader+1)
	s := &site{t: t, ctx: all.ctx, nodes: slices.Delete(slices.Clone(all.nodes), leader, leader+1)}
	install(distrusted, old, old.File, next.File) // so it is the others that refuse
	distrusted.reload()
	distrusted.queueFor("lamp")

	install(s, old, old.File, next.File)
	s.reload()
	s.publishTo("lamp", "1")
	install(s, next, old.File, next.File)
	s.reload()
	s.publishTo("lamp", "2")
	install(s, next, next.File)
	s.reload()
	s.publishTo("lamp", "3")
	for i, n := range s.nodes {
		n.stop()
		s.only(i, i+1).launch()
		s.await("msg=starting", n)
	}
	s.awaitListeners()

	type members struct {
		Items []struct{ Name, State string }
	}
	name := fmt.Sprint("n", leader)
	want := strings.Replace("[{n0 ready} {n1 ready} {n2 ready} {n3 ready}]", name+" ready", name+" unreachable", 1)
	answers(s, "cluster", nil, want, func(m members) string { return fmt.Sprint(m.Items) })
	s.at(0).shows("cluster-remove", values{"node": name}, `"done":true`)
	s.delivers("lamp", "open", "1", "2", "3")
}
