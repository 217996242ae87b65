// Command cluster runs a cluster of real brokers through faults, and accounts for every acknowledged message.
// `make cluster-torture` runs it. It needs Linux with unshare and ip, strace for the slow disks, and /dev/net/tun for
// delay and loss. For the upgrade it builds the previous version from git, and starts the cluster with that.
//
// The command starts itself again in new network, mount and process namespaces, so no packet leaves them and no process
// outlives it. There it is the router between the nodes, each of which has a network namespace of its own.
//
// Clients log in, from a password file or as a stored user, and publish and subscribe all the time. Some stay with one
// node, and others move. After each fault:
//
//   - Each subscriber, a shared subscription and the far end of a bridge have every acknowledged message, at QoS 2
//     once. All but the shared subscription have them in order.
//   - So has the history of each node. The destination of a sink has them at least once. -short checks both at the end.
//   - A guest has all that the access rules allow it, and nothing else.
//   - QoS 0 messages flow between all nodes again. None came twice or out of order.
//   - The wills of a killed node's clients were published once, and none after a DISCONNECT.
//   - Each node has the retained messages.
//   - No session was lost, had two owners at a time, or was taken over by a CONNECT that its client had given up.
//   - The hashes of the replicas agree.
//
// The presence messages of each client alternate. At the end a subscriber and each node know who is online.
//
// Tracked commands go to five recipients, and those that wait are withdrawn every few seconds. At the end each
// confirmed command has one true outcome for each recipient, which was published and which each node lists.
//
// The faults in absence.go, backlog.go, forwards.go, heavy.go and membership.go make further checks. "two-dead" happens
// only with -nodes 5.
//
// The fault "users" kills nodes again and again while stored users and roles change; package roster has its checks.
//
// The report shows the longest time in which no publisher got an acknowledgement. That time never fails a run: the
// only limit is -patience.
//
// The faults in damage.go spoil each kind of file on a node that a majority needs. "power-cut" discards what all nodes
// have written without a sync, which SIGKILL does not. It needs root, mkfs.ext4 and loop devices.
//
// Start with suite.go and faults.go. ledger.go, owners.go and outcomes.go judge what the clients have seen.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

func main() {
	o, err := parse(os.Args[1:])
	switch {
	case err != nil:
	case isolated():
		err = run(o)
	default:
		err = runIsolated(o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "cluster: error:", err)
		os.Exit(1)
	}
}

// options are the flags.
type options struct {
	program, clockjump, dir   string
	previous, previousProgram string
	nodes, rounds, rate       int
	kills, cuts               int
	seed                      uint64
	faults                    []fault
	duration, patience        time.Duration
	keep, short               bool
}

func parse(args []string) (o options, err error) {
	f := flag.NewFlagSet("cluster", flag.ExitOnError)
	f.StringVar(&o.program, "program", filepath.Join("bin", "myelin"), "`path` of the broker")
	f.StringVar(&o.clockjump, "clockjump", "", "`path` of the broker from make build-clockjump (default PROGRAM-clockjump)")
	f.StringVar(&o.previous, "previous", previousRevision, "git `revision` or tag from which the upgrade starts")
	f.StringVar(&o.previousProgram, "previous-program", "", "`path` of the broker from which the upgrade starts, instead of -previous")
	f.StringVar(&o.dir, "dir", "bin", "`directory` in which a new one is made for data and logs")
	f.BoolVar(&o.keep, "keep", false, "keep data and logs after a run that passes")
	f.IntVar(&o.nodes, "nodes", 3, "3 or 5")
	f.IntVar(&o.rounds, "rounds", 1, "how often each fault happens")
	f.IntVar(&o.kills, "kills", 100, "how often the fault users kills nodes; 1 with -short")
	f.IntVar(&o.cuts, "cuts", 6, "how often the fault power-cut cuts the power")
	f.DurationVar(&o.duration, "duration", 0, "begin further faults until this time has passed, instead of -rounds")
	f.IntVar(&o.rate, "rate", 25, "messages per second of each publisher")
	f.Uint64Var(&o.seed, "seed", 0, "decides the order of the faults and their victims, but not the timing; 0: the time")
	f.DurationVar(&o.patience, "patience", 3*time.Minute, "how long to wait for anything that must happen")
	names := f.String("faults", faultNames(), "`names` of the faults")
	f.BoolVar(&o.short, "short", false, "run for about a minute: -faults "+shortFaults)
	switch err := f.Parse(args); {
	case err != nil:
		return o, err
	case f.NArg() > 0:
		return o, fmt.Errorf("unknown argument %q", f.Arg(0))
	case o.nodes != 3 && o.nodes != 5:
		return o, errors.New("-nodes must be 3 or 5")
	case o.rounds < 1 || o.rate < 1 || o.kills < 1 || o.cuts < 1 || o.patience <= 0:
		return o, errors.New("-rounds, -rate, -kills, -cuts and -patience must be positive")
	case o.short:
		*names, o.kills = shortFaults, 1
	}
	if o.seed == 0 {
		o.seed = uint64(time.Now().UnixNano())
	}
	if o.clockjump == "" {
		o.clockjump = o.program + "-clockjump"
	}
	if o.faults, err = findFaults(strings.Split(*names, ",")); err != nil {
		return o, err
	}
	if o.nodes != 5 {
		if *names == "two-dead" {
			return o, errors.New("the fault two-dead needs -nodes 5")
		}
		o.faults = slices.DeleteFunc(o.faults, func(f fault) bool { return f.name == "two-dead" })
	}
	return o, o.checkPrograms()
}

func (o *options) checkPrograms() error {
	needed := []string{o.program}
	if hasFault(o.faults, "clock") {
		needed = append(needed, o.clockjump)
	}
	if hasFault(o.faults, "slow-disk") || hasFault(o.faults, "slow-majority") {
		needed = append(needed, "strace")
	}
	for _, program := range needed {
		if _, err := exec.LookPath(program); err != nil {
			return err
		}
	}
	return nil
}

func run(o options) (err error) {
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	if o.dir, err = os.MkdirTemp(o.dir, "cluster-"); err != nil {
		return err
	}
	fmt.Printf("%d nodes, seed %d, data in %s\n", o.nodes, o.seed, o.dir)
	s := newSuite(o)
	if err = s.run(); err != nil {
		for _, n := range s.nodes {
			fmt.Printf("the end of the log of %s:\n%s\n", n.name, n.logTail())
		}
	}
	if err = errors.Join(err, s.close()); err != nil || o.keep {
		fmt.Println("data and logs are left in", o.dir)
		return err
	}
	return os.RemoveAll(o.dir)
}
