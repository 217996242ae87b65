package main

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"time"
)

// impair sends the IP packets between some nodes and all others through a proxy, which delays them and drops a share.
// The proxy is a TUN device, because not every kernel has netem.
func (s *suite) impair(nodes []*node, delay time.Duration, loss float64) {
	s.impairDuring(nodes, delay, loss, func() { s.endure(beyondLease) })
}

func (s *suite) impairDuring(nodes []*node, delay time.Duration, loss float64, meanwhile func()) {
	const device = "proxy"
	tun, err := openTUN(device)
	if !s.check(err) {
		return
	}
	relayed := make(chan int)
	go func() { relayed <- relay(tun, tun, delay, loss) }()
	for _, name := range []string{"all", device} { // packets come back through a device that does not lead to their sender
		s.check(os.WriteFile("/proc/sys/net/ipv4/conf/"+name+"/rp_filter", []byte("0"), 0o644))
	}
	s.ip("link set %s up", device)
	s.ip("route add default dev %s table 1", device)
	undoOut := s.divert(nodes, s.nodes, "table 1")
	undoIn := s.divert(s.others(nodes...), nodes, "table 1")
	meanwhile()
	undoOut()
	undoIn()
	s.check(tun.Close())
	if <-relayed == 0 {
		s.fail(fmt.Errorf("no packet went through the device %s", device))
	}
}

// relay copies packets in order until a read fails, and returns how many it has written.
func relay(to io.Writer, from io.Reader, delay time.Duration, loss float64) (written int) {
	type delayed struct {
		data []byte
		due  time.Time
	}
	line := make(chan delayed, 1<<14)
	var writing sync.WaitGroup
	writing.Go(func() {
		for p := range line {
			time.Sleep(time.Until(p.due))
			if _, err := to.Write(p.data); err == nil {
				written++
			}
		}
	})
	for buffer := make([]byte, 1<<16); ; {
		n, err := from.Read(buffer)
		if err != nil {
			close(line)
			writing.Wait()
			return written
		}
		if rand.Float64() >= loss {
			line <- delayed{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	}
}
