package roster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// facts are what a broker has stored for a clerk.
type facts struct {
	password    string // or its hash, if the answer with it was lost; "": there is no user
	site, roles string
	disabled    bool
	main, spare string // the mark in the rules of each role; "": there is no such role
}

// clerk is the only one to change its user and its roles, so it knows what they must be.
type clerk struct {
	*Roster
	name  string
	marks int
	is    facts
	device
}

// change is a call of the API.
type change struct {
	operation string
	values    map[string]any
	after     facts // without a new password
}

func (c change) givesPassword() bool {
	return c.operation == "user-add" || c.operation == "user-password"
}

// life is the number of steps in plan.
const life = 10

// plan returns a step in the life of a user.
func (c *clerk) plan(step int) change {
	main, spare, mark := c.name+".main", c.name+".spare", c.newMark()
	x := change{values: map[string]any{"user": c.name}, after: c.is}
	switch step % life {
	case 0, 3:
		x.operation, x.values, x.after.main = "role-set", roleWith(main, mark), mark
	case 1:
		x.operation = "user-add"
		x.values["role"] = []string{main}
		x.after.roles = main
	case 2:
		x.operation, x.values, x.after.spare = "role-set", roleWith(spare, mark), mark
	case 4:
		x.operation = "user-password"
		x.values["revoke"] = true
	case 5:
		x.operation, x.values["role"], x.values["attribute"] = "user-set", []string{spare, main}, []string{"site=" + mark}
		x.after.roles = spare + " " + main
		x.after.site = mark
	case 6:
		x.operation = "user-disable"
		x.after.disabled = true
	case 7:
		x.operation = "user-enable"
		x.after.disabled = false
	case 8:
		x.operation = "user-remove"
		x.after = facts{main: c.is.main, spare: c.is.spare}
	case 9:
		x.operation = "role-remove"
		x.values["role"] = spare
		x.after.spare = ""
	}
	return x
}

func (c *clerk) newMark() string {
	c.marks++
	return fmt.Sprint("mark", c.marks)
}

func roleWith(name, mark string) map[string]any {
	return map[string]any{"role": name, "rules": `[{name: ` + mark + `, allow: both, topics: ["roster/%u"]}]`}
}

func (c *clerk) work() error {
	for step := 0; step < life || !c.stopping.Load(); step++ {
		if err := c.await(func() error { return c.try(c.plan(step)) }); err != nil {
			return err
		}
		_ = clock.Sleep(c.ctx, rand.N(100*time.Millisecond)) // kills must also come between a change and its check
		if err := c.verify(c.anyNode()); err != nil {
			return fmt.Errorf("after step %d: %w", step%life, err)
		}
	}
	return nil
}

// try returns nil if the change was made, with or without an answer.
func (c *clerk) try(x change) error {
	var answer struct{ Password any } // some answers only say whether there is one
	ctx, cancel := context.WithTimeout(c.ctx, c.patience)
	defer cancel()
	failure := c.anyNode().Call(ctx, x.operation, x.values, &answer)
	if failure == nil {
		c.confirmed.Add(1)
		if x.givesPassword() {
			x.after.password = fmt.Sprint(answer.Password)
		}
		c.become(x.after)
		return nil
	}
	c.unanswered.Add(1)
	seen, err := c.settle()
	if x.givesPassword() && seen.password != "" && seen.password != c.is.password {
		x.after.password = seen.password
	}
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errFault, err)
	case seen == c.is:
		return fmt.Errorf("%s: %w", x.operation, failure)
	case seen != x.after:
		return fmt.Errorf("%w: %s (%v) has turned %+v into %+v", errFault, x.operation, failure, c.is, seen)
	}
	c.madeAnyway.Add(1)
	c.become(seen)
	return nil
}

func (c *clerk) become(next facts) {
	if next.password != c.is.password && identity.IsGenerated([]byte(c.is.password)) {
		c.revoked = c.is.password
	}
	if c.is.password == "" && next.password != "" {
		c.generation++
		c.session = none
	}
	c.is = next
}

// settle returns the facts after a change without an answer. A node that confirms a later change knows its outcome.
func (c *clerk) settle() (seen facts, err error) {
	err = c.await(func() error {
		n := c.anyNode()
		ctx, cancel := context.WithTimeout(c.ctx, c.patience)
		defer cancel()
		err := n.Call(ctx, "role-set", roleWith(c.name+".later", c.newMark()), new(any))
		if err == nil {
			seen, err = c.read(n)
		}
		return err
	})
	return seen, err
}

// verify waits until a node has the facts, since it may be catching up. But it must never let the wrong client in.
func (c *clerk) verify(n Node) error {
	return c.await(func() error {
		if err := c.checkRefusals(n); err != nil {
			return err
		}
		seen, err := c.read(n)
		if err != nil {
			return err
		} else if seen != c.is {
			return fmt.Errorf("%s has %+v instead of %+v", n.address, seen, c.is)
		}
		return c.checkSession(n)
	})
}

func (c *clerk) read(n Node) (f facts, err error) {
	text, err := n.export(c.ctx)
	for line := range bytes.Lines(text) {
		var l struct {
			Role, User, Hash string
			Rules            []struct{ Name string }
			Roles            []string
			Attributes       struct{ Site string }
			Disabled         bool
		}
		switch wrong := json.Unmarshal(line, &l); {
		case wrong != nil:
			return f, wrong
		case l.Role == c.name+".main":
			f.main = l.Rules[0].Name
		case l.Role == c.name+".spare":
			f.spare = l.Rules[0].Name
		case l.User == c.name:
			f.password = l.Hash
			f.site = l.Attributes.Site
			f.roles = strings.Join(l.Roles, " ")
			f.disabled = l.Disabled
			if identity.MatchesFast(l.Hash, []byte(c.is.password)) {
				f.password = c.is.password
			}
		}
	}
	return f, err
}
