//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// killable runs a broker on a Unix socket. restart kills it and starts it again.
func killable(t *testing.T, args ...string) (url string, restart func()) {
	dir := t.TempDir()
	url = "unix://" + filepath.Join(dir, "s")
	var cmd *exec.Cmd
	start := func() {
		cmd = exec.Command("myelin",
			append([]string{"serve", "--listen", url, "--http-listen", "off", "--data", dir + "/d"}, args...)...)
		cmd.Env, cmd.Stderr = append(os.Environ(), "MYELIN_QUEUE_MAX_MESSAGES=0"), t.Output()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
	}
	kill := func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	start()
	t.Cleanup(kill)
	return url, func() { kill(); start() }
}

// TestLeafKilled kills each end of the line while numbered messages cross it in both directions. All must arrive in
// order, and those with QoS 2 once.
func TestLeafKilled(t *testing.T) {
	need.Long(t)
	t.Parallel()
	hub, restartHub := killable(t)
	edge, restartEdge := killable(t, "--leaf-join", hub, "--leaf-name", "oslo", "--leaf-out", "up/#", "--leaf-in", "down/#")
	dial := func(url, id string, h mqtt.Handler) (c *mqtt.Client) {
		var err error
		wait.Until(t, "the broker", func() bool {
			c, err = mqtt.Dial(t.Context(), url, mqtt.Options{
				ClientID: id, SessionExpiry: time.Hour, MinBackoff: 10 * time.Millisecond, MaxBackoff: 50 * time.Millisecond,
			})
			return err == nil
		})
		t.Cleanup(func() { _ = c.Close() })
		if h != nil {
			if _, err := c.Subscribe(t.Context(), h, mqtt.Filter(id, 2)); err != nil {
				t.Fatal(err)
			}
		}
		return c
	}
	var online, enough atomic.Bool
	dial(hub, "leaf/oslo/state", func(m *mqtt.Received) { online.Store(string(m.Payload) == "online") })
	wait.Until(t, "the line", online.Load)

	var sent, arrived [4]atomic.Int64
	var publishers sync.WaitGroup
	stop := func() { enough.Store(true); publishers.Wait() }
	defer stop()
	for i, s := range []struct {
		from, to, topic string
		qos             packet.QoS
	}{{edge, hub, "up/1", 1}, {edge, hub, "up/2", 2}, {hub, edge, "down/1", 1}, {hub, edge, "down/2", 2}} {
		dial(s.to, s.topic, func(m *mqtt.Received) {
			if n, _ := strconv.ParseInt(string(m.Payload), 10, 64); n == arrived[i].Load() {
				arrived[i].Add(1)
			} else if (n > arrived[i].Load() || s.qos == 2) && !t.Failed() {
				t.Errorf("%s: got %d, want %d", s.topic, n, arrived[i].Load())
			}
		})
		c := dial(s.from, s.topic, nil)
		publishers.Go(func() {
			for !enough.Load() {
				if sent[i].Load() > arrived[i].Load()+300 {
					time.Sleep(time.Millisecond)
					continue
				}
				m := &mqtt.Message{Topic: s.topic, QoS: s.qos, Payload: strconv.AppendInt(nil, sent[i].Add(1)-1, 10)}
				if err := c.PublishAsync(t.Context(), m, nil); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for _, next := range []func(){restartEdge, restartHub, restartEdge, restartEdge, restartHub, stop} {
		for i := range arrived {
			goal := sent[i].Load() + 100
			wait.Until(t, "further messages", func() bool { return arrived[i].Load() > goal })
		}
		next()
	}
	for i := range arrived {
		wait.Until(t, "the last message", func() bool { return arrived[i].Load() == sent[i].Load() })
	}
}
