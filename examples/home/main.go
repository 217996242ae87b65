// Command home simulates a home full of MQTT devices, with a broker, its monitor and its web UI. Everything else in
// this folder uses only the public packages.
//
// Read device.go first: it connects a device and keeps it connected. house.go defines each device's behavior,
// controller.go the automation rules, and phone.go and display.go the user interfaces. faults.go breaks everything and
// checks that it recovers.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

const usage = `Usage: home [flags] [command]

Without a command it runs the home until Ctrl-C. Commands while it runs:
  display              show everything, and each change
  ask ROOM             ask the heater for the temperature of a room
  set ROOM DEGREES     set the temperature of a room

And without it:
  faults               break a home of its own in many ways, and check that it recovers
  remove               remove what the home has left on the broker of -broker

Flags:
`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "home:", err)
		os.Exit(1)
	}
}

// settings holds the flags and the broker's ports.
type settings struct {
	program, folder, server string
	mqttPort, httpPort      int // the first ones to try
}

func run(ctx context.Context, args []string, out, errs io.Writer) error {
	s := settings{mqttPort: 1883, httpPort: 8090}
	f := flag.NewFlagSet("home", flag.ContinueOnError)
	f.SetOutput(errs)
	f.Usage = func() {
		fmt.Fprint(errs, usage)
		f.PrintDefaults()
	}
	f.StringVar(&s.program, "myelin", "bin/myelin", "the program that runs the broker")
	f.StringVar(&s.folder, "data", "bin/home-data", "folder for everything that the home stores")
	f.StringVar(&s.server, "broker", "", "`URL` of a broker that runs already, such as that of Home Assistant")
	if err := f.Parse(args); err != nil {
		return err
	}
	command := f.Arg(0)
	arguments, known := map[string]int{"": 0, "faults": 1, "remove": 1, "display": 1, "ask": 2, "set": 3}[command]
	if !known || f.NArg() != arguments {
		f.Usage()
		return fmt.Errorf("unknown command or wrong number of arguments: %s", strings.Join(f.Args(), " "))
	}
	switch command {
	case "":
		return live(ctx, s, out)
	case "faults":
		return faults(ctx, s.program, out)
	case "remove":
		return remove(ctx, s.server)
	}
	h, err := running(s.folder)
	if err != nil {
		return err
	}
	if command == "display" {
		x, err := openDisplay(ctx, h)
		if err != nil {
			return err
		}
		defer x.c.Close()
		before := "\n"
		if terminal, err := os.Stdout.Stat(); err == nil && terminal.Mode()&os.ModeCharDevice != 0 {
			before = "\x1b[H\x1b[2J" // clears the screen
		}
		return x.show(ctx, out, before)
	}
	p, err := openPhone(ctx, h)
	if err != nil {
		return err
	}
	defer p.hangUp(ctx)
	if command == "set" {
		return p.set(ctx, f.Arg(1), f.Arg(2))
	}
	answer, err := p.ask(ctx, f.Arg(1), 3*time.Second)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, answer, "°C")
	return nil
}
