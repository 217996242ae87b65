//go:build linux

package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// publishedSeconds is the shortest round whose result goes into the documents.
const publishedSeconds = 2

// options are the flags.
type options struct {
	run      *regexp.Regexp // nil: a whole part
	long     bool
	users    bool
	loops    bool
	rest     bool
	storm    int
	write    bool
	brokers  []string
	seconds  float64
	rounds   int
	json     string
	dir      string
	list     bool
	clusters string
	synced   int

	devices   int
	generator bool

	myelin, flashMQ, mosquitto, rabbitMQ string // paths of programs
	earlier                              string
}

func parse(args []string, errs io.Writer) (o options, err error) {
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(errs)
	run := f.String("run", "", "run the loads whose names match this regular `expression`, long ones too")
	f.BoolVar(&o.long, "long", false, "run the long measurements instead of the main ones")
	f.BoolVar(&o.users, "users", false, "run the measurements with stored users instead, beside Mosquitto")
	f.BoolVar(&o.loops, "loops", false, "run the measurements with several event loops instead, which the README shows")
	f.BoolVar(&o.rest, "rest", false, "measure only the memory at rest; -write then renews only its rows")
	f.IntVar(&o.storm, "storm", 0, "run only the reconnect storms, with this `number` of devices")
	f.BoolVar(&o.write, "write", false, "put the results into the documents")
	brokers := f.String("brokers", "flashmq,earlier,mosquitto,nats,mochi,forwarder", "the peers of Myelin")
	f.Float64Var(&o.seconds, "seconds", publishedSeconds, "how long each run is measured")
	f.IntVar(&o.rounds, "rounds", 3, "how often each load with messages runs")
	f.StringVar(&o.json, "json", "", "write all results to this `file`")
	f.StringVar(&o.dir, "dir", os.TempDir(), "`folder` for the brokers' directories, on a real disk; they are removed at the end")
	f.BoolVar(&o.list, "list", false, "list the loads and exit")
	f.StringVar(&o.myelin, "myelin", filepath.Join("bin", "myelin"), "`path` of Myelin")
	f.StringVar(&o.earlier, "earlier", "929f621f", "the `commit` of the earlier Myelin")
	f.StringVar(&o.flashMQ, "flashmq", os.Getenv("FLASHMQ"), "`path` of FlashMQ (default: the variable FLASHMQ, or PATH)")
	f.StringVar(&o.mosquitto, "mosquitto", os.Getenv("MOSQUITTO"), "`path` of Mosquitto (default: the variable MOSQUITTO, or PATH)")
	f.StringVar(&o.clusters, "clusters", "", "compare clusters instead: a `list` of numbers of nodes, and nats")
	f.IntVar(&o.synced, "synced", 0, "compare with RabbitMQ instead, with this `number` of persistent sessions")
	f.StringVar(&o.rabbitMQ, "rabbitmq", os.Getenv("RABBITMQ"), "`path` of rabbitmq-server (default: the variable RABBITMQ)")
	f.IntVar(&o.devices, "devices", 0, "connect this `number` of devices to three nodes instead, and kill the leader")
	f.BoolVar(&o.generator, "generator", false, "run as a child process of -devices")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.brokers = strings.Split(*brokers, ",")
	if o.users {
		o.brokers = []string{"mosquitto"}
	}
	if o.storm > 0 || o.rest || (o.loops && o.write) { // the others take no part, so they need not be built
		o.brokers = slices.DeleteFunc(o.brokers, func(name string) bool { return !slices.Contains(frontPeers, name) })
	}
	aboutLoads := o.storm != 0 || o.users || o.loops || o.long || o.list || o.clusters != "" || o.json != "" || *run != ""
	switch {
	case f.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q", f.Arg(0))
	case o.seconds <= 0 || o.seconds > 600 || o.rounds < 1 || o.rounds > 100:
		return o, errors.New("-seconds has to be between 0 and 600, -rounds between 1 and 100")
	case o.write && o.seconds < publishedSeconds:
		return o, fmt.Errorf("-write needs rounds of at least %d seconds", publishedSeconds)
	case o.rest && (aboutLoads || o.devices != 0 || o.synced != 0):
		return o, errors.New("-rest works only with -rounds, -write, -dir and the choice of brokers")
	case o.users && o.long:
		return o, errors.New("choose either -users or -long")
	case o.loops && (o.users || o.long || o.storm != 0):
		return o, errors.New("-loops does not work with -users, -long or -storm")
	case o.storm < 0 || (o.storm > 0 && (o.users || o.long || o.write || o.clusters != "")):
		return o, errors.New("-storm takes a positive number, and does not work with -users, -long, -write or -clusters")
	case o.devices != 0 && (o.devices < minDevices || o.devices > maxDevices):
		return o, fmt.Errorf("-devices has to be between %d and %d", minDevices, maxDevices)
	case o.devices != 0 && (aboutLoads || o.synced != 0):
		return o, errors.New("-devices works only with -seconds, -write, -dir and -myelin")
	case o.synced < 0 || (o.synced > 0 && aboutLoads):
		return o, errors.New("-synced takes a positive number, and only -seconds, -rounds, -write, -dir, -myelin and -rabbitmq")
	case *run == "":
		return o, nil
	case o.write:
		return o, errors.New("-write needs all loads of its tables: leave out -run")
	}
	if o.run, err = regexp.Compile(*run); err != nil {
		return o, fmt.Errorf("read -run: %w", err)
	}
	return o, nil
}

// loads returns the loads that the flags select.
func (o options) loads() []Load {
	if o.rest {
		return []Load{atRest()}
	}
	all := Loads()
	if o.storm > 0 {
		all = stormLoads(o.storm)
	}
	return slices.DeleteFunc(all, func(l Load) bool {
		if o.run != nil {
			return !o.run.MatchString(l.Name)
		}
		return l.Long != o.long || l.aboutUsers() != o.users || (l.Loops > 0) != o.loops
	})
}

// Command is the program in cmd. It reads the flags, runs the loads and prints the report.
func Command(ctx context.Context, args []string, out, errs io.Writer) error {
	o, err := parse(args, errs)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return nil
	case err != nil:
		return err
	case o.generator:
		return generate(ctx, os.Stdin, out)
	case o.synced > 0:
		return compareSynced(ctx, o, args, out, errs)
	case o.devices > 0:
		return measureFailover(ctx, o, describe(o, args), out, errs)
	}
	return runLoads(ctx, o, args, out, errs)
}

// runLoads lists or runs the loads that the flags select.
func runLoads(ctx context.Context, o options, args []string, out, errs io.Writer) error {
	loads := o.loads()
	if o.list {
		for _, l := range loads {
			fmt.Fprintf(out, "%-18s %s\n", l.Name, l.Title)
		}
		return nil
	}
	if len(loads) == 0 && o.clusters == "" {
		return fmt.Errorf("no load matches %q; -list shows them", o.run)
	}
	dir, err := os.MkdirTemp("", "myelin-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if o.clusters != "" {
		return compareClusters(ctx, o, describe(o, args), dir, out)
	}
	r := Report{Env: describe(o, args), Loads: loads}
	if r.Brokers, err = find(ctx, o, dir, &r.Env); err != nil {
		return err
	}
	cores, err := Cores()
	if err != nil {
		return err
	}
	core, err := prepare(loads, cores, &r.Env)
	if err != nil {
		return err
	}
	for _, c := range r.Env.Comments {
		fmt.Fprintln(errs, "bench:", c)
	}
	measure := time.Duration(o.seconds * float64(time.Second))
	r.Results = Run(ctx, Plan{
		Loads: loads, Brokers: r.Brokers, Rounds: o.rounds, Core: core, Cores: cores, Dir: o.dir,
		Timing: Timing{
			Warm: measure / 6, Measure: measure, Stall: 10 * time.Second, Settle: 6 * time.Second, Limit: 15*time.Minute + measure,
		},
		Report: func(r Result) { fmt.Fprintln(errs, Line(r)) },
	})
	fmt.Fprint(out, r.Markdown())
	if o.json != "" {
		if err := r.WriteJSON(o.json); err != nil {
			return err
		}
	}
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case slices.ContainsFunc(r.Results, func(x Result) bool { return x.Error != "" && x.Broker == r.Brokers[0].Name }):
		return errors.New("runs on Myelin have failed")
	case o.write && o.rest:
		return r.publishRest(".")
	case o.write:
		return r.Publish(".")
	}
	return nil
}

// describe returns where and how the run takes place.
func describe(o options, args []string) Env {
	command := strings.Join(append([]string{"go run ./test/bench/cmd"}, args...), " ")
	env := Env{Command: command, Go: runtime.Version(), Rounds: o.rounds, Seconds: o.seconds}
	env.Machine, env.Kernel = Machine()
	if InMemory(o.dir) {
		env.Comments = append(env.Comments, "The brokers' directories were in memory, so nothing that is said about the disk holds.")
	}
	if busy := LoadAverage(); busy > 0.5 {
		env.Comments = append(env.Comments, fmt.Sprintf("The load average was %.1f before the run.", busy))
	}
	return env
}

// prepare gives the generator and the brokers a core each if there are two, and raises the limit of open files.
func prepare(loads []Load, cores []int, env *Env) (core int, err error) {
	files, err := RaiseFiles()
	if err != nil {
		return 0, err
	}
	for _, l := range loads {
		if need := uint64(l.Connections() + 100); need > files {
			return 0, fmt.Errorf("load %s needs %d open files and %d are allowed", l.Name, need, files)
		}
	}
	// The generator makes next to no garbage, and what it makes should not cost time while it measures; but the
	// clients of a million subscriptions are large.
	debug.SetGCPercent(400)
	debug.SetMemoryLimit(1 << 30)
	if len(cores) < 2 {
		env.Comments = append(env.Comments, "The brokers shared the only core with the generator.")
		return -1, nil
	}
	runtime.GOMAXPROCS(1)
	return cores[0], Pin(cores[1])
}
