package incidents

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/test/need"
)

func TestMonitorRestarted(t *testing.T) {
	need.Long(t)
	s := newStage(t, "The monitor is restarted while a broker is down. People hear of the broker once, and of its return.")
	b, address := s.serve("tcp", open)
	s.step("A monitor watches the broker.")
	m := s.monitor(`
probes: [{name: broker, target: "mqtt://%s", interval: 5s}]
alerts: [{name: down, when: failed(3) >= 2}]
`, address)
	m.succeeds("")
	s.step("The broker is stopped.")
	b.end(syscall.SIGTERM)
	s.notified(1)
	s.step("The monitor is restarted.")
	m.end(syscall.SIGTERM)
	m.start()
	m.awaitLog("probe fails")
	s.step("The broker is started again.")
	b.start()
	s.notified(1)
	m.end(syscall.SIGTERM)
	s.compare("monitor_restarted")
}

// device publishes twice a second until the function that it returns is called.
func (s *stage) device(address, name string) (stop func()) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	c, err := client.Dial(ctx, "mqtt://"+address, client.Options{CleanStart: true})
	if err != nil {
		s.t.Fatal(err)
	}
	var speaking sync.WaitGroup
	speaking.Go(func() {
		defer c.Close() //nolint:errcheck // the incident goes on without it
		t := time.NewTicker(500 * time.Millisecond)
		defer t.Stop()
		for {
			if _, err := c.Publish(ctx, &client.Message{Topic: "home/" + name + "/state", Payload: []byte("ok")}); err != nil &&
				ctx.Err() == nil {
				s.t.Errorf("the device in the %s: %v", name, err)
				return
			}
			select {
			case <-t.C:
			case <-ctx.Done():
				return
			}
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		speaking.Wait()
	})
	s.t.Cleanup(stop)
	return stop
}

func TestDevicesSilent(t *testing.T) {
	need.Long(t)
	s := newStage(t, "A device falls silent, then another one. They come back one after the other.")
	_, address := s.serve("tcp", open)
	s.step("A monitor listens to the devices in the attic, the cellar and the kitchen.")
	s.device(address, "attic")
	cellar := s.device(address, "cellar")
	kitchen := s.device(address, "kitchen")
	m := s.monitor(`
probes: [{name: devices, kind: silence, target: "mqtt://%s", subscribe: home/+/state, devices: [attic, cellar, kitchen], silent: 6s, interval: 3s}]
alerts: [{name: silent, when: failed(1) > 0}]
`, address)
	m.succeeds("")
	s.step("The device in the kitchen falls silent.")
	kitchen()
	s.notified(1)
	s.step("The device in the cellar falls silent, too.")
	cellar()
	s.notified(1)
	s.step("The device in the kitchen speaks again.")
	s.device(address, "kitchen")
	s.notified(1)
	s.step("The device in the cellar speaks again.")
	s.device(address, "cellar")
	s.notified(1)
	m.end(syscall.SIGTERM)
	s.compare("devices_silent")
}

// hub starts the broker over which agents reach their hub, and returns its address.
func (s *stage) hub() string {
	s.t.Helper()
	address := s.address("hub:1883")
	s.start("hub's broker", "serve", "--listen", "tcp://"+address, "--http-listen", "127.0.0.1:0", "--durability", "memory").
		awaitLog("msg=listening")
	return address
}

// agent starts an agent in the attic that watches a broker.
func (s *stage) agent(hub, broker string) *process {
	s.t.Helper()
	s.write("agent.yaml", `
http: {listen: '127.0.0.1:0'}
data: agent-data
probes: [{name: broker, target: "mqtt://%s", interval: 3s}]
`, broker)
	p := s.start("agent", "monitor", "--config", "agent.yaml", "--agent", "--location", "attic", "--hub", "mqtt://"+hub)
	p.monitoring()
	return p
}

// center is the file of a monitor that has an agent in the attic.
const center = `
location: cellar
agents: {url: "mqtt://%s", locations: [%s]}
probes: [{name: broker, target: "mqtt://%s", interval: 3s, locations: [attic]}]
alerts:
  - {name: down, when: failed(3) >= 2}
  - {name: nothing runs, when: silence() > 15s, severity: warning}
`

func TestAgentDies(t *testing.T) {
	need.Long(t)
	s := newStage(t, "An agent dies while it reports that a broker is down.")
	hub := s.hub()
	b, address := s.serve("tcp", open)
	s.step("An agent in the attic watches a broker for the monitor in the cellar.")
	m := s.monitor(center, hub, "attic", address)
	a := s.agent(hub, address)
	m.succeeds("attic")
	s.step("The broker is stopped.")
	b.end(syscall.SIGTERM)
	s.notified(1)
	s.step("The agent dies. Half a minute later its last runs count no more.")
	a.end(syscall.SIGKILL)
	s.notified(2)
	s.step("The broker and the agent are started again.")
	b.start()
	b.awaitLog("msg=listening")
	a.start()
	s.notified(1)
	m.end(syscall.SIGTERM)
	s.compare("agent_dies")
}

func TestAgentLate(t *testing.T) {
	need.Long(t)
	s := newStage(t, "The line between an agent and the monitor is lost. What the agent saw comes late.")
	hub := s.hub()
	b, address := s.serve("tcp", open)
	line, lost := s.line(hub)
	s.step("An agent in the attic watches a broker for the monitor in the cellar.")
	m := s.monitor(`
location: cellar
agents: {url: "mqtt://%s"}
probes: [{name: broker, target: "mqtt://%s", interval: 3s, locations: [attic]}]
alerts: [{name: down, when: failed(3) >= 2, for: 5s}]
`, hub, address)
	a := s.agent(line, address)
	m.succeeds("attic")
	s.step("The line is lost. The broker is stopped and started again while nobody can know.")
	lost(true)
	b.end(syscall.SIGTERM)
	a.awaitLog("probe fails")
	b.start()
	a.awaitLog("probe succeeds again")
	s.step("The line is there again, and the monitor hears of what is over.")
	lost(false)
	m.awaitLog("probe succeeds again")
	m.succeeds("attic") // if two runs have failed, the alert is pending until two have succeeded
	s.step("The line is lost. The broker is stopped.")
	lost(true)
	b.end(syscall.SIGTERM)
	a.awaitLog("probe fails")
	s.step("The line is there again, and the broker is still away.")
	lost(false)
	s.notified(1)
	s.step("The broker is started again.")
	b.start()
	s.notified(1)
	m.end(syscall.SIGTERM)
	s.compare("agent_late")
}

func TestAgentRemoved(t *testing.T) {
	need.Long(t)
	s := newStage(t, "An agent is taken out of service while it reports that its line to a broker is lost.")
	hub := s.hub()
	_, address := s.serve("tcp", open)
	line, lost := s.line(address)
	const file = `
location: cellar
agents: {url: "mqtt://%s", locations: [%s]}
probes: [{name: broker, target: "mqtt://%s", interval: 3s}]
alerts: [{name: down, when: failed(3) >= 2}]
`
	s.step("The monitor in the cellar and an agent in the attic watch a broker.")
	notify := s.notify()
	s.configure(notify, file, hub, "attic", address)
	m := s.start("monitor", "monitor", "--config", "monitor.yaml")
	m.monitoring()
	a := s.agent(hub, line)
	m.succeeds("cellar")
	m.succeeds("attic")
	s.step("The line from the attic to the broker is lost.")
	lost(true)
	s.notified(1)
	s.step("The agent is stopped, and the monitor's file has its location no more.")
	a.end(syscall.SIGTERM)
	s.configure(notify, file, hub, "garage", address)
	m.signal(syscall.SIGHUP)
	s.notified(1)
	m.end(syscall.SIGTERM)
	s.compare("agent_removed")
}
