// Package roster changes stored users and roles through the API while others kill the brokers, and accounts for each
// change. Commands torture and cluster use it.
//
// Each clerk takes one user and two roles through their lives, again and again (clerk.go). After each change it asks a
// random node, and logs in as the user (device.go):
//
//   - A confirmed change is there. One without an answer is there whole or not at all, and stays so.
//   - A revoked password is refused, and so is a user that is disabled or removed.
//   - A user keeps its session. A new user of the same name gets neither that session nor its queue.
//   - At the end all nodes export the same.
package roster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// Flags returns the flags of a broker with stored users, where anonymous clients may do everything. It writes a file
// into dir.
func Flags(dir string) ([]string, error) {
	file := filepath.Join(dir, "rules.yaml")
	flags := []string{
		"--identity-enabled", "--authentication-methods", "anonymous", "--authentication-slow-down", "0", "--authorization-policy", file,
	}
	return flags, os.WriteFile(file, []byte(`rules: [{allow: both, anonymous: true, topics: ["#", "$SYS/#", "$outcomes/#"]}]`), 0o600)
}

// Node is a broker that may be down.
type Node struct {
	address string
	api     *api.Caller
}

// NewNode returns the broker with this data directory and MQTT listener.
func NewNode(data, address string) Node { return Node{address, api.Local(data)} }

// Call runs an operation of the API.
func (n Node) Call(ctx context.Context, operation string, values map[string]any, answer any) error {
	return n.api.Call(ctx, find(operation), values, answer)
}

func (n Node) export(ctx context.Context) ([]byte, error) {
	var b bytes.Buffer
	err := n.api.Copy(ctx, find("access-export"), map[string]any{"secrets": true}, &b)
	return b.Bytes(), err
}

// find returns an operation of the broker or of its stored users. The other parts would only slow the linker down.
func find(name string) api.Operation {
	o, _ := api.Find(api.Table(new(users.API).Extend), name)
	return o
}

// Roster is one run. The first fault ends it.
type Roster struct {
	ctx      context.Context
	fail     context.CancelCauseFunc
	nodes    []Node
	patience time.Duration
	clerks   [8]*clerk
	working  sync.WaitGroup
	stopping atomic.Bool

	confirmed, unanswered, madeAnyway, logins, refusals atomic.Int64
}

// Start begins the changes. patience limits the wait for anything that must happen. The caller must call Stop.
func Start(ctx context.Context, patience time.Duration, nodes ...Node) *Roster {
	r := &Roster{nodes: nodes, patience: patience}
	r.ctx, r.fail = context.WithCancelCause(ctx)
	run := rand.Uint32() // an earlier run may have left its users
	for i := range r.clerks {
		c := &clerk{Roster: r, name: fmt.Sprintf("user-%x-%d", run, i)}
		r.clerks[i] = c
		r.working.Go(func() {
			if err := c.work(); err != nil {
				r.fail(fmt.Errorf("%s: %w", c.name, err))
			}
		})
	}
	return r
}

// Err returns the first fault, or nil.
func (r *Roster) Err() error { return context.Cause(r.ctx) }

// Confirmed returns the number of confirmed changes.
func (r *Roster) Confirmed() int64 { return r.confirmed.Load() }

// Stop ends the changes, when each clerk has made one of each kind.
func (r *Roster) Stop() {
	r.stopping.Store(true)
	r.working.Wait()
}

// Check compares all nodes with the account and with each other. It must follow Stop.
func (r *Roster) Check() error {
	var first []byte
	for _, n := range r.nodes {
		var text []byte
		err := r.await(func() (err error) { text, err = n.export(r.ctx); return err })
		if first == nil {
			first = text
		}
		if err == nil && !bytes.Equal(text, first) {
			err = fmt.Errorf("%s exports\n%s\nbut %s\n%s", n.address, text, r.nodes[0].address, first)
		}
		for _, c := range r.clerks {
			err = cmp.Or(err, c.verify(n))
		}
		if err != nil {
			return cmp.Or(r.Err(), err)
		}
	}
	return r.Err()
}

// String says what was done.
func (r *Roster) String() string {
	return fmt.Sprintf("users and roles: %d changes confirmed; %d not, of which %d were made; %d logins accepted and %d refused, as due",
		r.confirmed.Load(), r.unanswered.Load(), r.madeAnyway.Load(), r.logins.Load(), r.refusals.Load())
}

func (r *Roster) anyNode() Node { return r.nodes[rand.IntN(len(r.nodes))] }

// errFault marks what a broker must never do. Other errors may come from a kill.
var errFault = errors.New("fault")

// await calls try until it succeeds, finds a fault, or has taken too long.
func (r *Roster) await(try func() error) error {
	for began := time.Now(); r.ctx.Err() == nil; _ = clock.Sleep(r.ctx, 30*time.Millisecond) {
		if err := try(); err == nil || errors.Is(err, errFault) {
			return err
		} else if time.Since(began) > r.patience {
			return fmt.Errorf("after %v: %w", r.patience, err)
		}
	}
	return r.Err()
}
