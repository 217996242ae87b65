package interop

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/test/wait"
)

var (
	cellLoad     = flag.Duration("cell-load", 0, "time for each measurement of the cells' processor time; 0: none")
	cellSessions = flag.Int("cell-sessions", 0, "sessions in all cells for the measurement of memory; 0: none")
)

// The load of a cell, and the limits of its costs.
const (
	cellRate     = 3000 // messages per second
	cellDevices  = 50
	commandEvery = 20 // messages
	maxCPURatio  = 1.25
	maxNodeMiB   = 225
)

func groupOf(cell int) string { return strings.TrimSuffix(applications[cell], "-app") }

// TestCellsProcessor compares the busiest node of three cells with that of one cell without bridges.
func TestCellsProcessor(t *testing.T) {
	if *cellLoad == 0 {
		t.Skip("make cells runs it")
	}
	isolate(t, func() {
		c := newCells(t)
		config := c.read("cell1.yaml")
		single, _, _ := strings.Cut(config, "bridges:")
		must(t, os.WriteFile("cell1.yaml", []byte(single), 0o600))
		c.start(1)
		loads := []*load{c.newLoad(1)}
		one := c.measure("one cell", loads, false)

		c.kill(1, 1, 2, 3)
		must(t, os.WriteFile("cell1.yaml", []byte(config), 0o600))
		c.start(1, 2, 3)
		loads = append(loads, c.newLoad(2), c.newLoad(3))
		c.measure("three cells, nothing crosses", loads, false)
		ratio := c.measure("three cells, 5 % cross", loads, true) / one
		t.Logf("three cells over one: %.2f", ratio)
		if ratio > maxCPURatio {
			t.Errorf("want at most %.2f", maxCPURatio)
		}
	}, "cell-load")
}

// load is the clients of one cell. Devices report to the application, which sends them commands.
type load struct {
	cell    int
	app     *mqtt.Client
	devices []*mqtt.Client
	arrived atomic.Int64
}

func (c *cells) newLoad(cell int) *load {
	group := groupOf(cell)
	l := &load{cell: cell, app: dialDurable(c.t, proxyURL, c.login(group+"-app", "app"))}
	subscribe := func(client *mqtt.Client, filter string) {
		_, err := client.Subscribe(c.t.Context(), func(*mqtt.Received) { l.arrived.Add(1) }, mqtt.Filter(filter, 1))
		must(c.t, err)
	}
	subscribe(l.app, "data/#")
	for i := range cellDevices {
		l.devices = append(l.devices, dialDurable(c.t, proxyURL, c.login(group+"-1", fmt.Sprint("device", i))))
		subscribe(l.devices[i], deviceTopic("commands", cell, i))
	}
	return l
}

func deviceTopic(kind string, cell, device int) string {
	return fmt.Sprintf("%s/%s/%[2]s-1/%d", kind, groupOf(cell), device)
}

// publish sends messages with 256 random bytes on schedule.
func (l *load) publish(t *testing.T, count int, cross bool) {
	random := rand.NewChaCha8([32]byte{byte(l.cell)})
	payload := make([]byte, 256)
	began := time.Now()
	for i := range count {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / cellRate)))
		_, _ = random.Read(payload) // it cannot fail
		device := rand.N(cellDevices)
		to := l.cell
		from, topic := l.devices[device], deviceTopic("data", l.cell, device)
		if i%commandEvery == 0 {
			if cross {
				to = (l.cell+rand.N(2))%3 + 1
			}
			from = l.app
			topic = deviceTopic("commands", to, device)
		}
		if err := from.PublishAsync(t.Context(), &mqtt.Message{Topic: topic, QoS: 1, Payload: payload}, nil); err != nil {
			t.Error(err)
			return
		}
	}
}

// runLoads returns when the messages of a period have arrived.
func runLoads(t *testing.T, loads []*load, period time.Duration, cross bool) (count int) {
	count = int(period.Seconds() * cellRate)
	var publishers sync.WaitGroup
	for _, l := range loads {
		l.arrived.Store(0)
	}
	for _, l := range loads {
		publishers.Go(func() { l.publish(t, count, cross) })
	}
	publishers.Wait()
	wait.Within(t, recovery, "all messages", func() bool {
		missing := int64(count * len(loads))
		for _, l := range loads {
			missing -= l.arrived.Load()
		}
		return missing <= 0
	})
	return count
}

// measure returns the processor seconds of the busiest node.
func (c *cells) measure(name string, loads []*load, cross bool) (busiest float64) {
	runLoads(c.t, loads, 3*time.Second, cross) // to warm up
	before := map[[2]int]float64{}
	began := time.Now()
	for at, n := range c.nodes {
		before[at] = c.processorSeconds(n)
	}
	count := float64(runLoads(c.t, loads, *cellLoad, cross))
	sum := 0.0
	for at, n := range c.nodes {
		used := c.processorSeconds(n) - before[at]
		busiest = max(busiest, used)
		sum += used
	}
	c.t.Logf("%s: %.0f messages/s in each; busiest node %.2f CPU s, %.0f µs a message; average node %.2f CPU s; load average %s",
		name, count/time.Since(began).Seconds(), busiest, 1e6*busiest/count, sum/float64(len(c.nodes)), c.loadAverage())
	return busiest
}

func (c *cells) processorSeconds(d daemon) (seconds float64) {
	const ticksPerSecond = 100
	for _, field := range strings.Fields(c.read(fmt.Sprintf("/proc/%d/stat", d.Process.Pid)))[13:15] { // user and system
		ticks, err := strconv.ParseFloat(field, 64)
		must(c.t, err)
		seconds += ticks / ticksPerSecond
	}
	return seconds
}

func (c *cells) loadAverage() string { return strings.Fields(c.read("/proc/loadavg"))[0] }

// TestCellsMemory leaves durable sessions with one subscription each, and reads the resident memory of the nodes.
func TestCellsMemory(t *testing.T) {
	if *cellSessions == 0 {
		t.Skip("make cells runs it")
	}
	isolate(t, func() {
		c := newCells(t)
		c.start(1, 2, 3)
		// In this namespace all clients have one address, and closed connections would use up its ports.
		must(t, os.WriteFile("/proc/sys/net/ipv4/tcp_max_tw_buckets", []byte("1000"), 0o644))
		empty := c.largestMiB("VmRSS")
		for cell := 1; cell <= 3; cell++ {
			c.leaveSessions(cell, *cellSessions/3)
			t.Logf("the largest node has %d MiB, at its peak %d, and had %d without sessions; load average %s",
				c.largestMiB("VmRSS"), c.largestMiB("VmHWM"), empty, c.loadAverage())
		}
		// The collector lets the heap grow under load, and returns that memory some seconds later.
		time.Sleep(10 * time.Second)
		t.Logf("at rest the largest node has %d MiB", c.largestMiB("VmRSS"))
		wait.Until(t, fmt.Sprintf("at most %d MiB at rest", maxNodeMiB), func() bool { return c.largestMiB("VmRSS") <= maxNodeMiB })
	}, "cell-sessions")
}

func (c *cells) leaveSessions(cell, count int) {
	t, login, began := c.t, c.login(groupOf(cell)+"-1", ""), time.Now()
	var next atomic.Int64
	var devices sync.WaitGroup
	for range 200 {
		devices.Go(func() {
			for i := int(next.Add(1)); i <= count && !t.Failed(); i = int(next.Add(1)) {
				o := login
				o.ClientID = fmt.Sprintf("device-%09d", i)
				o.SessionExpiry = 24 * time.Hour
				o.RetryConnect = true
				client, err := mqtt.Dial(t.Context(), proxyURL, o)
				if err == nil {
					_, err = client.Subscribe(t.Context(), func(*mqtt.Received) {}, mqtt.Filter(deviceTopic("commands", cell, i), 1))
					_ = client.Disconnect(t.Context()) // the session is stored by now
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	devices.Wait()
	wait.Within(t, recovery, "the sessions in the metrics", func() bool {
		time.Sleep(200 * time.Millisecond)
		_, value, _ := strings.Cut(fetch(t, fmt.Sprintf("http://127.0.%d.1:8090/metrics", cell)), "\nmyelin_sessions ")
		var sessions float64
		_, err := fmt.Sscan(value, &sessions)
		return err == nil && sessions >= float64(count) // bridges have some, too
	})
	t.Logf("cell %d has %d sessions after %v", cell, count, time.Since(began).Round(time.Second))
}

// largestMiB returns the maximum of a field of the nodes' status files.
func (c *cells) largestMiB(field string) (largest int) {
	for _, n := range c.nodes {
		_, rest, _ := strings.Cut(c.read(fmt.Sprintf("/proc/%d/status", n.Process.Pid)), field+":")
		kiB, err := strconv.Atoi(strings.Fields(rest)[0])
		must(c.t, err)
		largest = max(largest, kiB>>10)
	}
	return largest
}
