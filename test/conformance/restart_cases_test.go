//go:build conformance

package conformance

import (
	"slices"
	"syscall"
)

// restartCases are the cases about sessions once more, each with a program of its own. The program is stopped or
// killed where a case drops a connection, and before a client returns to its session.
func restartCases(others []testCase) (cases []testCase) {
	repeat := func(suffix string, versions []byte, signal syscall.Signal, names ...string) {
		for _, name := range names {
			c := others[slices.IndexFunc(others, func(c testCase) bool { return c.name == name })]
			cases = append(cases, testCase{name + suffix, versions, withRestarts(c.run, signal)})
		}
	}
	unacknowledged := []string{
		"redelivery-qos1", "redelivery-qos2", "redelivery-pubrel", "redelivery-order", "late-puback", "qos2-duplicate-after-resume",
	}
	// Each restart takes time, so each case runs in one version.
	repeat("-with-stop", four, syscall.SIGTERM, unacknowledged...)
	repeat("-with-stop", five, syscall.SIGTERM,
		"session-clean-start", "session-resumed", "offline-queue-in-order", "queue-keeps-options", "unsubscribe-of-session")
	repeat("-with-kill", five, syscall.SIGKILL, unacknowledged...)
	repeat("-with-kill", five, syscall.SIGKILL, "takeover-half-open", "unsubscribe-in-flight", "shared-completes-at-reconnect")
	return cases
}

// restarting limits how many cases restart at a time, because others measure times meanwhile.
var restarting = make(chan struct{}, 3)

// restarter is the program of a case with restarts.
type restarter struct {
	*process
	dir     string
	signal  syscall.Signal
	known   map[string]bool // client identifiers
	helpers []*client       // those of env.client, which do not notice a restart
	unused  bool            // the case has sent nothing since the last restart
	count   int
}

func withRestarts(run func(e *env), signal syscall.Signal) func(e *env) {
	return func(e *env) {
		if target.bin == "" || target.overWS || target.nodes != nil || *serveArgs != "" {
			e.Skip("runs once, with the project's own program and its default settings")
		}
		restarting <- struct{}{}
		defer func() { <-restarting }()
		r := &restarter{dir: e.TempDir(), signal: signal, known: map[string]bool{}}
		r.start(e)
		e.Cleanup(func() { r.end(syscall.SIGKILL) })
		e.restarter = r
		run(e)
		if r.count == 0 {
			e.Error("the case has no place for a restart")
		}
	}
}

func (r *restarter) start(e *env) {
	e.Helper()
	p, err := start(r.dir)
	if err != nil {
		e.Fatal(err)
	}
	r.process = p
}

// end ends the program unless it has ended, and returns its result.
func (r *restarter) end(signal syscall.Signal) error {
	if r.over {
		return nil
	}
	r.over = true
	r.cmd.Process.Signal(signal)
	return <-r.done
}

func (r *restarter) restart(e *env) {
	e.Helper()
	for _, c := range r.helpers {
		c.alive()
	}
	if r.signal == syscall.SIGKILL { // this CONNACK waits for the disk, which then has all acknowledgements so far
		r.in(e, lasting(e.unique()))
	}
	if err := r.end(r.signal); err != nil && r.signal != syscall.SIGKILL {
		e.Fatalf("the program ended badly: %v", err)
	}
	r.start(e)
	for _, c := range r.helpers {
		next := r.in(e, lasting(c.id))
		c.nc = next.nc
		c.r = next.r
		c.inbox = nil
	}
	r.unused = true
	r.count++
}

// beforeConnect restarts the program if a client is about to return.
func (r *restarter) beforeConnect(e *env, id string) {
	e.Helper()
	if id != "" && r.known[id] && !r.unused {
		r.restart(e)
	}
	r.known[id] = true
}
