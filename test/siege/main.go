// Command siege attacks the real broker in every way that costs an attacker little, while a hundred well-behaved
// clients go on talking. `make siege` runs it.
//
// The exit code is 0 if these clients lose no message and no connection, new clients can connect, and the broker's
// memory stays bounded. The report compares their latency and the broker's resource usage before and during each
// attack. With -strict the median latency may at most double. Attackers and broker share this machine, so use -strict
// only if it is otherwise idle.
//
// Everything stays on loopback, and is bounded in time and numbers. The attackers come from addresses of their own.
//
// Start reading at siege.go (the sequence) and attacks.go. tools.go has the attackers' helpers, crowd.go the
// well-behaved clients, program.go the broker and its resource usage, and report.go the table. stalled.go has the
// stalled TLS handshakes, and the limits of the small brokers that they also attack.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout, os.Stderr); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "siege: error:", err)
		}
		os.Exit(1)
	}
}

// options are the flags.
type options struct {
	clients int
	sockets int
	calm    time.Duration
	attack  time.Duration
	memory  int
	only    *regexp.Regexp
	strict  bool
	dir     string
	program string
	flags   string
	as, at  string
}

func parse(args []string, errs io.Writer) (o options, err error) {
	f := flag.NewFlagSet("siege", flag.ContinueOnError)
	f.SetOutput(errs)
	short := f.Bool("short", false, "a second for each attack except the stalled handshakes, and a tenth of the sockets")
	only := f.String("run", "", "only the attacks whose names match this `expression`")
	f.IntVar(&o.clients, "clients", 100, "clients that must notice nothing")
	f.IntVar(&o.sockets, "sockets", 10_000, "silent sockets; other attacks have a part of that")
	f.DurationVar(&o.calm, "calm", 3*time.Second, "calm before each attack, with which it is compared")
	f.DurationVar(&o.attack, "attack", 8*time.Second, "length of each attack")
	f.IntVar(&o.memory, "memory", 512, "the most memory that the broker may take, resident, in `MiB`")
	f.BoolVar(&o.strict, "strict", false, "fail, too, where an attack more than doubles the median latency")
	f.StringVar(&o.dir, "dir", "bin", "`directory` for the broker's files; a new one is made in it, and removed if all went well")
	f.StringVar(&o.program, "program", filepath.Join("bin", "myelin"), "`path` of the broker")
	f.StringVar(&o.flags, "broker-flags", "", "more flags for the broker, such as \"--io goroutine\"")
	f.StringVar(&o.as, "as", "", "be the attackers of this `attack`, which a siege has started")
	f.StringVar(&o.at, "at", "", "and `addresses` of the broker")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if *short {
		o.calm = time.Second / 2
		o.attack = time.Second
		o.sockets = o.sockets / 10
	}
	if f.NArg() > 0 {
		return o, fmt.Errorf("unknown argument %q", f.Arg(0))
	}
	if o.clients < 2 || o.sockets < 100 || o.calm <= 0 || o.attack <= 0 {
		return o, errors.New("a number is too small")
	}
	o.only, err = regexp.Compile(*only)
	return o, err
}

func run(ctx context.Context, args []string, out, errs io.Writer) error {
	o, err := parse(args, errs)
	if err != nil {
		return err
	}
	if o.as != "" {
		return attackerMain(ctx, o)
	}
	var brokers []limits
	chosen := map[limits][]attack{}
	for _, a := range attacks(o.sockets) {
		if !o.only.MatchString(a.name) {
			continue
		}
		if chosen[a.limits] == nil {
			brokers = append(brokers, a.limits)
		}
		chosen[a.limits] = append(chosen[a.limits], a)
	}
	if len(brokers) == 0 {
		return errors.New("no attack has such a name")
	}
	for _, l := range brokers {
		err = errors.Join(err, besiege(ctx, o, l, chosen[l], out))
		if ctx.Err() != nil {
			break
		}
	}
	return err
}

// besiege starts a broker with limits, and runs attacks on it.
func besiege(ctx context.Context, o options, l limits, chosen []attack, out io.Writer) error {
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.dir, "siege-")
	if err != nil {
		return err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	p, err := startProgram(o, l, dir)
	if err != nil {
		return fmt.Errorf("%w; its files are in %s", err, dir)
	}
	s := &siege{o: o, p: p}
	err = s.run(ctx, chosen, out)
	if e := p.stop(); err == nil {
		err = e
	}
	if err != nil {
		return fmt.Errorf("%w\nthe end of the broker's log, which is in %s:\n%s", err, dir, p.logTail())
	}
	return os.RemoveAll(dir)
}
