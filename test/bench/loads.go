//go:build linux

package bench

import (
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/tools/load"
	"github.com/myelin-mqtt/myelin/packet"
)

// Load is one thing to measure: a plan of package load, or a Trial, which does more than one of them.
type Load struct {
	Name    string // how -run finds it
	Title   string // its name in the tables
	Version packet.Version
	Plan    load.Plan // without durations
	TLS     bool
	Goal    float64 // the most that Myelin may take, in the unit of the load's measure; 0: none

	Trial   func(*trial) error
	Figures []Figure // what the trial gives, in the order of the table
	Keep    bool     // sessions have to outlive the broker's process, as far as it can do that
	Alone   bool     // only the first broker runs it
	Heavy   bool     // as Alone, and takes long: it is run once
}

// Connections bounds how many the load has open at a time.
func (l *Load) Connections() int {
	return l.Plan.Clients + l.Plan.Publishers + min(l.Plan.Subscribers, 1000) + 3000
}

// holds reports whether the load consists of idle connections.
func (l *Load) holds() bool { return l.Plan.Load == load.Idle }

// paced reports whether the load sends at a fixed rate and measures latency.
func (l *Load) paced() bool { return l.Trial == nil && l.Plan.Open() }

// Loads lists everything that is measured, in the order of the tables. The goals are those of the project, for a
// broker on one core.
func Loads() []Load {
	const near = 1.2 // MQTT 5 may cost a fifth more than 3.1.1
	p2p := func(v packet.Version, qos packet.QoS, name string, goal float64) Load {
		return Load{
			Name:    fmt.Sprintf("p2p-q%d-%s", qos, name),
			Title:   fmt.Sprintf("point to point 100 -> 100, 256 B, QoS %d, %s", qos, v),
			Version: v,
			Goal:    goal,
			Plan:    load.Plan{Load: load.P2P, Publishers: 100, Subscribers: 100, Size: 256, QoS: qos, Window: 20},
		}
	}
	lasting := p2p(packet.V311, 1, "durable", 3)
	lasting.Title, lasting.Plan.Durable, lasting.Keep = lasting.Title+", durable sessions", true, true
	secure := p2p(packet.V311, 0, "tls", 0.8) // the goal comes from fewer clients, which send more at a time
	secure.Plan.Publishers, secure.Plan.Subscribers, secure.Plan.Window = 20, 20, 200
	secure.Title, secure.TLS = "point to point 20 -> 20, 256 B, QoS 0, 3.1.1, TLS", true
	fan := func(qos packet.QoS, goal float64) Load {
		return Load{
			Name:    fmt.Sprintf("fanout-q%d", qos),
			Title:   fmt.Sprintf("fan-out 5 -> 1000, 64 B, QoS %d", qos),
			Version: packet.V311,
			Goal:    goal,
			Plan:    load.Plan{Load: load.FanOut, Publishers: 5, Subscribers: 1000, Size: 64, QoS: qos, Window: 10},
		}
	}
	in := func(kind load.Kind, name, title string) Load {
		return Load{
			Name: name, Title: "fan-in 1000 -> 5, 64 B, QoS 1" + title, Version: packet.V311, Goal: 8,
			Plan: load.Plan{Load: kind, Publishers: 1000, Subscribers: 5, Size: 64, QoS: 1, Window: 1},
		}
	}
	paced := func(qos packet.QoS, goal float64) Load {
		l := p2p(packet.V311, qos, "", goal)
		l.Name, l.Title = fmt.Sprintf("paced-q%d", qos), fmt.Sprintf("paced 10,000/s, 100 -> 100, 256 B, QoS %d", qos)
		l.Plan.Rate = 10_000
		return l
	}
	idle := func(name, title string, clients, topics int, filter string, goal float64) Load {
		return Load{
			Name:    name,
			Title:   title,
			Version: packet.V311,
			Goal:    goal,
			Plan:    load.Plan{Load: load.Idle, Clients: clients, Topics: topics, Filter: filter},
		}
	}
	all := []Load{
		p2p(packet.V311, 0, "v311", 0.6),
		p2p(packet.V5, 0, "v5", 0.6*near),
		p2p(packet.V311, 1, "v311", 1.8),
		p2p(packet.V5, 1, "v5", 1.8*near),
		p2p(packet.V311, 2, "v311", 2.8),
		p2p(packet.V5, 2, "v5", 2.8*near),
		lasting,
		secure,
		fan(0, 0.6),
		fan(1, 0.75),
		in(load.FanIn, "fanin-q1", ""),
		in(load.Shared, "fanin-q1-share", ", $share"),
		paced(0, 33),
		paced(1, 0),
		idle("idle", "10,000 idle connections, one exact subscription each", 10_000, 1, "", 1200),
		idle("subs", "1,000,000 subscriptions client/+/n, 1000 clients", 1000, 1000, "%c/+/%n", 300),
		idle("subs-deep", "1,000,000 subscriptions client/n/+/state, 1000 clients", 1000, 1000, "%c/%n/+/state", 300),
	}
	return append(all, trials()...)
}

// trials lists what is measured with sessions that outlive their connections, with retained messages, and with TLS.
func trials() []Load {
	return []Load{
		fleet(2000, 10*time.Second),
		fleet(1000, time.Second),
		{
			Name: "tls", Title: "2,000 idle TLS connections", TLS: true, Trial: tryTLS,
			Figures: []Figure{
				{"handshake", "broker CPU of a handshake with CONNECT, µs", AtMost, 600},
				{"bytes", "resident bytes each", AtMost, 6500},
				{"after", "resident bytes each after 16 KiB each way", AtMost, 6500},
			},
		},
		{
			Name:  "store-q1",
			Title: "1000 sessions away, 10 publishers, 256 B, QoS 1, each message to the next session",
			Plan:  load.Plan{Load: load.Offline, Publishers: 10, Subscribers: 1000, Size: 256, QoS: 1, Window: 100},
			Keep:  true,
			Trial: tryStore,
			Figures: []Figure{
				{"rate", "acknowledged per second", AtLeast, 200_000},
				{"cpu", "broker CPU-seconds per million", AtMost, 5},
				{"lost", "acknowledged and lost by kill -9", AtMost, 0},
				{"restart", "restart, s", NoGoal, 0},
				{"drained", "delivered per second after it", NoGoal, 0},
			},
		},
		{
			Name: "store-alone", Title: "1 session away, 1 publisher, 256 B, QoS 1, one message under way",
			Plan: load.Plan{Subscribers: 1, Size: 256}, Keep: true, Alone: true, Trial: tryAlone,
			Figures: []Figure{
				{"ack", "median acknowledgement, µs", NoGoal, 0},
				{"sync", "median of a bare write and fsync between them, µs", NoGoal, 0},
				{"ratio", "acknowledgement / bare fsync", AtMost, 1.5},
			},
		},
		{
			Name: "store-wide", Title: "10,000 sessions away, each message to all",
			Plan: load.Plan{Subscribers: 10_000, Size: 128 << 10}, Keep: true, Alone: true, Trial: tryWide,
			Figures: []Figure{
				{"ack", "median acknowledgement of 128 KiB, ms", AtMost, 10},
				{"slowest", "slowest of 20, ms", NoGoal, 0},
				{"payloads", "written to the disk per message, in payloads", AtMost, 2},
				{"lost", "lost", AtMost, 0},
			},
		},
		{
			Name:  "heavy-queued",
			Title: "10,000,000 messages of 64 B queued for 1000 sessions away",
			Plan:  load.Plan{Load: load.Offline, Publishers: 10, Subscribers: 1000, Size: 64, QoS: 1, Window: 200, Count: 10_000_000},
			Keep:  true,
			Heavy: true,
			Trial: tryQueued,
			Figures: []Figure{
				{"rate", "acknowledged per second", NoGoal, 0},
				{"rss", "with all of them queued," + mb, AtMost, 300},
				{"restart", "restart after kill -9, s", AtMost, 5},
				{"rss-after", "after the restart," + mb, AtMost, 300},
				{"peak", "the most since the restart," + mb, NoGoal, 0},
				{"lost", "lost of those of 10 sessions", AtMost, 0},
			},
		},
		{
			Name: "heavy-sessions", Title: "1,000,000 sessions away, one subscription each",
			Plan: load.Plan{Subscribers: 1_000_000}, Keep: true, Heavy: true, Trial: tryMany,
			Figures: []Figure{
				{"made", "made per second", NoGoal, 0},
				{"rss", "with all of them," + mb, AtMost, 400},
				{"restart", "restart after kill -9, s", AtMost, 5},
				{"rss-after", "after the restart," + mb, AtMost, 400},
				{"peak", "the most since the restart," + mb, NoGoal, 0},
			},
		},
		{
			Name: "heavy-retained", Title: "1,000,000 retained messages of 64 B, and 1000 live ones a second",
			Plan: load.Plan{Size: 64, Count: 1_000_000}, Heavy: true, Trial: tryRetained,
			Figures: []Figure{
				{"made", "acknowledged per second", NoGoal, 0},
				{"bytes", "resident bytes each, beside the payload", AtMost, 300},
				{"restart", "restart after kill -9, s", NoGoal, 0},
				{"delivered", "delivered to one that subscribes to #, complete, per second", NoGoal, 0},
				{"alone", "median latency of live messages before, µs", NoGoal, 0},
				{"beside", "median latency of live messages meanwhile, µs", NoGoal, 0},
				{"ratio", "meanwhile / before", AtMost, 2},
				{"peak", "the most since the restart," + mb, NoGoal, 0},
			},
		},
	}
}

// mb ends the titles of figures about memory.
const mb = " resident, MB"

// fleet is the load of a monitor that runs n probes at an interval.
func fleet(n int, every time.Duration) Load {
	return Load{
		Name:  fmt.Sprintf("monitor-%d", n),
		Title: fmt.Sprintf("`myelin monitor` on one core, %d probes every %v", n, every),
		Alone: true,
		Trial: tryFleet,
		Plan:  load.Plan{Clients: n, Rate: float64(n) / every.Seconds()},
		Figures: []Figure{
			{"missed", "runs missed", AtMost, 0},
			{"failed", "runs failed", AtMost, 0},
			{"late", "99 of 100 runs begin behind their time by at most, ms", AtMost, 5},
			{"cpu", "CPU of a run, ms", NoGoal, 0},
			{"peak", "the most" + mb, AtMost, 300},
		},
	}
}

// Timing bounds a run.
type Timing struct {
	Warm    time.Duration // before the measuring begins
	Measure time.Duration // counted
	Stall   time.Duration // without any progress, a run has failed
	Settle  time.Duration // between the last subscription and the reading of the memory
	Limit   time.Duration // of one run with everything in it; the broker is killed then
}
