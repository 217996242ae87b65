package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// siege is the part of a run that attacks one broker.
type siege struct {
	o options
	p *program
}

// outcome is the result of one attack.
type outcome struct {
	name         string
	calm, during sample // of the crowd
	used         usage  // by the broker
	refused      []reason
	problems     []string
}

// run runs the attacks one after the other while the crowd publishes.
func (s *siege) run(ctx context.Context, chosen []attack, out io.Writer) error {
	crowd, err := gather(ctx, s.p, s.o.clients)
	if err != nil {
		return fmt.Errorf("the crowd before any attack: %w", err)
	}
	defer crowd.leave()
	fmt.Fprintf(out, "%s: %d clients that talk, %v of calm and at least %v of attack each\n\n",
		s.p.version(), s.o.clients, s.o.calm, s.o.attack)
	var all []outcome
	for _, a := range chosen {
		r, err := s.measureAttack(ctx, crowd, a)
		if err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
		all = append(all, r)
	}
	report(out, all)
	return s.verdict(all)
}

// measureAttack measures the crowd before and during an attack.
func (s *siege) measureAttack(ctx context.Context, crowd *crowd, a attack) (r outcome, err error) {
	r.name = a.name
	crowd.sample()
	if err := sleep(ctx, s.o.calm); err != nil {
		return r, err
	}
	r.calm = crowd.sample()
	s.p.refusals() // from before
	watch := s.p.watch()
	if a.stalls {
		err = s.launchStalls(ctx, crowd, a.name)
	} else {
		err = launch(ctx, s.o, s.p, a.name)
	}
	r.used, r.during = watch(), crowd.sample()
	if err != nil {
		return r, fmt.Errorf("attack: %w", err)
	}
	if ctx.Err() != nil {
		return r, ctx.Err()
	}
	r.refused, err = s.p.refusals()
	r.problems = crowd.problems(ctx)
	return r, err
}

// launch runs an attack in a separate process with low priority. Real attackers have their own machines, so their CPU
// time must not count as the broker's delay.
func launch(ctx context.Context, o options, p *program, name string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	c := exec.CommandContext(ctx, self, "-as", name, "-at", strings.Join([]string{p.tcp, p.tls, p.ws}, ","),
		"-attack", o.attack.String(), "-sockets", strconv.Itoa(o.sockets))
	c.SysProcAttr = ownGroup()
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// attackerMain is the main function of the attacking process.
func attackerMain(ctx context.Context, o options) error {
	yield()
	at := strings.Split(o.at, ",")
	i := slices.IndexFunc(attacks(o.sockets), func(a attack) bool { return a.name == o.as })
	if i < 0 || len(at) != 3 {
		return errors.New("-as and -at are for the siege itself")
	}
	ctx, cancel := context.WithTimeout(ctx, o.attack)
	defer cancel()
	return attacks(o.sockets)[i].run(ctx, &attacker{tcp: at[0], tls: at[1], ws: at[2], ramp: o.attack / 4})
}

// verdict returns nil if no attack has affected the crowd.
func (s *siege) verdict(all []outcome) error {
	var errs []error
	for _, r := range all {
		bad := func(format string, args ...any) {
			errs = append(errs, fmt.Errorf("%s: %s", r.name, fmt.Sprintf(format, args...)))
		}
		for _, p := range r.problems {
			bad("%s", p)
		}
		if r.during.messages == 0 {
			bad("the crowd was not heard of")
		}
		if most := int64(s.o.memory) << 20; r.used.memory > most {
			bad("the broker took %d MiB, more than %d", r.used.memory>>20, s.o.memory)
		}
		if most := s.p.limits.memory; most > 0 && r.used.anonymous > int64(most)<<20 {
			bad("the broker took %d MiB of anonymous memory, more than its limit of %d", r.used.anonymous>>20, most)
		}
		if s.o.strict && r.during.median > 2*r.calm.median {
			bad("the median latency went from %v to %v", r.calm.median, r.during.median)
		}
	}
	return errors.Join(errs...)
}

// sleep waits, or fails when ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
