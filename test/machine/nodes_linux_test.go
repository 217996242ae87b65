//go:build machine

package machine

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/port"
)

// node is a guest of the cluster. One card leads to the other nodes, and one lets the host in.
type node struct {
	*guest
	mqtt, web string // addresses on the host
	cutPower  context.CancelFunc
	running   sync.WaitGroup
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func freeAddress(t *testing.T) string {
	address, err := port.Free()
	must(t, err)
	return address
}

func newNodes(t *testing.T) (nodes []*node) {
	lan := startSwitch(t)
	for i := 1; i <= 3; i++ {
		n := &node{guest: newNamedGuest(t, fmt.Sprint("node", i), "cluster"), mqtt: freeAddress(t), web: freeAddress(t)}
		n.setting = fmt.Sprint("NODE=", i)
		n.cards = []string{
			fmt.Sprintf("user,restrict=on,ipv6=off,hostfwd=tcp:%s-:8883,hostfwd=tcp:%s-:8090", n.mqtt, n.web),
			fmt.Sprintf("socket,udp=%s,localaddr=%s,mac=52:54:00:00:07:%02d", lan, freeAddress(t), i),
		}
		t.Cleanup(n.running.Wait)
		nodes = append(nodes, n)
	}
	return nodes
}

// startSwitch starts an Ethernet switch whose frames are UDP packets on loopback, and returns its address.
func startSwitch(t *testing.T) string {
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	go func() {
		cards := map[[6]byte]net.Addr{}
		for frame := make([]byte, 1<<16); ; {
			size, sender, err := socket.ReadFrom(frame)
			if err != nil {
				return
			}
			to := [6]byte(frame)
			from := [6]byte(frame[6:])
			cards[from] = sender
			for card, address := range cards {
				if card == to || (cards[to] == nil && card != from) {
					_, _ = socket.WriteTo(frame[:size], address) // a frame may be lost
				}
			}
		}
	}()
	return socket.LocalAddr().String()
}

// powerOn boots the node, and passes each line of its console to watch.
func (n *node) powerOn(watch func(line string)) {
	ctx, cutPower := context.WithCancel(n.t.Context())
	n.cutPower = cutPower
	qemu := n.emulator(ctx, "node")
	output, err := qemu.StdoutPipe()
	must(n.t, err)
	must(n.t, qemu.Start())
	n.running.Go(func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			fmt.Fprintln(n.log, time.Now().Format(time.TimeOnly), lines.Text())
			watch(strings.TrimSpace(lines.Text()))
		}
		if err := qemu.Wait(); ctx.Err() == nil {
			n.t.Errorf("a node has stopped by itself (QEMU's error: %v); see %s", err, n.log.Name())
		}
	})
}

// anyCertificate is for connections to the guests, whose authority the host does not know.
func anyCertificate() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

// isReady asks as a load balancer does. It pauses after a failure, because a handshake costs a guest much.
func (n *node) isReady() bool {
	web := http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{TLSClientConfig: anyCertificate(), DisableKeepAlives: true}}
	answer, err := web.Get("https://" + n.web + "/readyz")
	if err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK {
		return true
	}
	time.Sleep(time.Second)
	return false
}
