package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

const isolatedVariable = "CLUSTER_TEST_ISOLATED"

// isolated reports whether runIsolated has started this process.
func isolated() bool { return os.Getpid() == 1 && os.Getenv(isolatedVariable) != "" }

// runIsolated runs this command again in new namespaces. The kernel removes them and their contents when it ends.
func runIsolated(o options) error {
	flags := []string{"--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Geteuid() != 0 {
		flags = append(flags, "--map-root-user")
	}
	if _, err := command(context.Background(), "unshare", append(flags, "ip", "link", "add", "type", "veth")...); err != nil {
		return fmt.Errorf("cannot make network namespaces, so nothing was tested; "+
			"that needs Linux, util-linux, iproute2, and root or user namespaces: %w", err)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	previous, err := o.preparePrevious()
	if err != nil {
		return err
	}
	cmd := exec.Command("unshare", slices.Concat(flags, []string{self}, previous, os.Args[1:])...)
	cmd.Env = append(os.Environ(), isolatedVariable+"=1")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdout, os.Stderr, dieWithParent()
	return cmd.Run()
}

// command runs a program and returns its output.
func command(ctx context.Context, program string, args ...string) ([]byte, error) {
	var errs bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, bytes.TrimSpace(errs.Bytes()))
	}
	return out, nil
}

// buildNetwork gives each node a namespace, and routes between them.
func (s *suite) buildNetwork() {
	s.execute("mount", "-t", "tmpfs", "tmpfs", "/run") // ip keeps the names of namespaces there
	s.check(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644))
	for _, n := range s.machines() {
		s.ip("netns add %s", n.name)
		s.ip("link add name %[1]s up type veth peer name eth0 netns %[1]s", n.name)
		s.ip("address add %s/24 dev %s", n.router, n.name)
		s.ip("-n %s address add %s/24 dev eth0", n.name, n.host)
		s.ip("-n %s link set lo up", n.name)
		s.ip("-n %s link set eth0 up", n.name)
		s.ip("-n %s route add default via %s", n.name, n.router)
	}
}

// block drops the packets from some nodes to others, without telling the sender. Clients still reach all nodes.
func (s *suite) block(from, to []*node) (heal func()) { return s.divert(from, to, "blackhole") }

// divert applies the action of a routing rule to the packets from some nodes to others.
func (s *suite) divert(from, to []*node, action string) (undo func()) {
	rules := func(verb string) {
		for _, a := range from {
			for _, b := range to {
				s.ip("rule %s iif %s to %s priority 100 %s", verb, a.name, b.host, action)
			}
		}
	}
	rules("add")
	return func() { rules("delete") }
}

func (s *suite) ip(format string, args ...any) {
	s.execute("ip", strings.Fields(fmt.Sprintf(format, args...))...)
}

func (s *suite) execute(program string, args ...string) {
	_, err := command(s.ctx, program, args...)
	s.check(err)
}
