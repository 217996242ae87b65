//go:build linux

package bench

import (
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/tools/load"
	"github.com/myelin-mqtt/myelin/packet"
)

// Load is one thing to measure: a plan of package load, or a Trial, which does more than one of them.
type Load struct {
	Name      string // how -run finds it
	Title     string // its name in the tables
	Version   packet.Version
	Plan      load.Plan // without durations
	Trial     func(*trial) error
	TLS       bool
	RSA       bool // the broker's key is RSA-2048 instead of ECDSA P-256
	Users     int  // how many have a password
	Rules     bool // access rules apply to them
	History   bool // Myelin keeps all messages
	Init      bool // Myelin has the generated configuration
	NoHistory bool // with Init: the history records nothing
	Keep      bool // sessions have to outlive the broker's process, as far as it can do that
	Fleet     bool // the clients are spread over many IP addresses

	Unmoderated bool // Myelin's event loops never moderate

	// Loops is the number of Myelin's event loops and of FlashMQ's threads. The brokers then share all cores with the
	// generator. 0 means one loop on a core of its own.
	Loops int
	cores []int // the cores that they share

	noDelay bool // see Setup

	FarEnd   string // the name of the broker that this one has a bridge to
	bridgeTo string // its address
	receives bool   // this is that broker

	Goal    float64  // the most CPU time that Myelin may take for a delivery, as a share of FlashMQ's; only in the first table
	Figures []Figure // its rows in the other tables
	Aims    aims     // for some of these figures

	Long  bool // it is not part of the main run
	Storm bool // it belongs to the reconnect storms, which have a table of their own
	Alone bool // only Myelin runs it
	Once  bool // it has one round; only for a load that Myelin runs alone
}

// Figure is one of the quantities that a load gives.
type Figure struct {
	Key   string // in Result.Figures
	Title string // with its unit
}

// aims are the values that Myelin should not exceed, by Figure.Key. Only the screen shows them.
type aims map[string]string

// Connections bounds how many the load has open at a time.
func (l *Load) Connections() int {
	return l.Plan.Clients + l.Plan.Publishers + min(l.Plan.Subscribers, 1000) + 3000
}

// aboutUsers reports whether the load belongs to the part about stored users.
func (l *Load) aboutUsers() bool { return l.Users > 0 && !l.Rules }

// holds reports whether the load consists of idle connections.
func (l *Load) holds() bool { return l.Plan.Load == load.Idle }

// Loads lists everything that is measured, in the order of the tables.
func Loads() []Load {
	long := slices.Concat(variants(), trials())
	for i := range long {
		long[i].Long = true
	}
	return slices.Concat(fleetLoads(), deliveries(), []Load{
		idle("idle", "10,000 idle connections, one subscription each", "connection", 10_000, 1, ""),
		stored(),
		bridged(myelin),
		bridged(mosquitto),
		generated("init", "100 pairs, generated configuration", pairs(1, 256, 500)),
		recorded(),
		quiet(),
	}, historyLoads(), loopLoads(), long, userLoads(), stormLoads(stormDevices))
}

// stored returns the load that kills the broker while it queues messages for offline sessions.
func stored() Load {
	return Load{
		Name:  "store-q1",
		Title: "messages of 256 B at QoS 1 for 1000 offline sessions",
		Plan:  load.Plan{Load: load.Offline, Publishers: 10, Subscribers: 1000, Size: 256, QoS: 1, Window: 100},
		Keep:  true, Trial: tryStore,
		Figures: []Figure{{"rate", "acknowledged per second"}, {"lost-share", "acknowledged, and lost by `kill -9`, %"}},
	}
}

// pairs returns the plan of 100 publishers with a subscriber each.
func pairs(qos packet.QoS, size, credit int) load.Plan {
	return load.Plan{Load: load.P2P, Publishers: 100, Subscribers: 100, Size: size, QoS: qos, Window: 20, Credit: credit}
}

// fan returns a plan with other numbers of clients.
func fan(kind load.Kind, publishers, subscribers int, qos packet.QoS, size, window int) load.Plan {
	return load.Plan{Load: kind, Publishers: publishers, Subscribers: subscribers, Size: size, QoS: qos, Window: window}
}

// latencies are the figures of a load with a pace.
var latencies = []Figure{{"p50", "median latency, µs"}, {"p99", "99th percentile, µs"}}

// deliveries lists the loads of the first table that have fewer clients than a fleet.
func deliveries() []Load {
	paced := pairs(1, 256, 0)
	durable := pairs(1, 256, 500)
	paced.Rate = 10_000
	durable.Durable = true
	slow := paced
	slow.Rate = 500
	both := paced
	both.Durable = true
	wildcards := pairs(1, 256, 50)
	wildcards.Topics = 1000
	wildcards.Filter = "%c/%n/#"
	return []Load{
		{Name: "p2p-q0", Title: "256 B, QoS 0", Goal: 0.3, Plan: pairs(0, 256, 1000)},
		{Name: "p2p-q1", Title: "256 B, QoS 1", Goal: 0.55, Plan: pairs(1, 256, 500)},
		{Name: "p2p-q1-v5", Title: "256 B, QoS 1, MQTT 5", Goal: 0.6, Plan: pairs(1, 256, 500), Version: packet.V5},
		{Name: "p2p-q2", Title: "256 B, QoS 2", Goal: 0.5, Plan: pairs(2, 256, 500)},
		{Name: "p2p-4k", Title: "4 KiB", Goal: 0.6, Plan: pairs(1, 4<<10, 20)},
		{Name: "p2p-64k", Title: "64 KiB, 10 pairs", Goal: 0.7, Plan: fan(load.P2P, 10, 10, 1, 64<<10, 4)},
		{Name: "fanout-64k", Title: "64 KiB, 1 to 10", Goal: 0.7, Plan: fan(load.FanOut, 1, 10, 1, 64<<10, 4)},
		{Name: "fanout-q1", Title: "64 B, 5 to 1000", Goal: 0.7, Plan: fan(load.FanOut, 5, 1000, 1, 64, 10)},
		{Name: "fanin-q1", Title: "256 B, 1000 to 5", Goal: 0.7, Plan: fan(load.FanIn, 1000, 5, 1, 256, 2)},
		{Name: "shared-q1", Title: "256 B, 1000 to 5 that share", Goal: 0.7, Plan: fan(load.Shared, 1000, 5, 1, 256, 2)},
		{Name: "wildcards", Title: "100,000 wildcard filters", Goal: 0.6, Plan: wildcards},
		{Name: "paced", Title: "10,000 messages/s", Goal: 0.9, Plan: paced, Figures: latencies},
		{Name: "slow", Title: "500 messages/s", Goal: 0.9, Plan: slow},
		{Name: "durable", Title: "persistent sessions", Goal: 0.8, Plan: durable, Keep: true},
		{Name: "durable-paced", Title: "persistent sessions, 10,000/s", Goal: 0.95, Plan: both, Keep: true, Figures: latencies},
		secured("secured", "TLS, users and ACLs", 0.6, pairs(1, 256, 500)),
		secured("secured-paced", "TLS, users and ACLs, 10,000/s", 0.9, paced),
	}
}

// variants lists further plans.
func variants() []Load {
	cpu := []Figure{{"cpu", "CPU time of a delivery, µs"}}
	secure := fan(load.P2P, 20, 20, 0, 256, 200)
	return []Load{
		{Name: "p2p-q0-tls", Title: "TLS, 20 pairs, 256 B, QoS 0", Plan: secure, TLS: true, Figures: cpu},
		{Name: "fanout-q0", Title: "64 B, 5 to 1000, QoS 0", Plan: fan(load.FanOut, 5, 1000, 0, 64, 10), Figures: cpu},
		idle("subs", "1,000,000 subscriptions client/+/n", "subscription", 1000, 1000, "%c/+/%n"),
		idle("subs-deep", "1,000,000 subscriptions client/n/+/state", "subscription", 1000, 1000, "%c/%n/+/state"),
	}
}

// idle returns a load that measures the memory of connections or subscriptions.
func idle(name, title, unit string, clients, topics int, filter string) Load {
	return Load{
		Name: name, Title: title, Figures: []Figure{{"bytes", "resident bytes per " + unit}},
		Plan: load.Plan{Load: load.Idle, Clients: clients, Topics: topics, Filter: filter},
	}
}

// trials lists what is measured with sessions that outlive their connections, with retained messages, and with TLS.
func trials() []Load {
	return []Load{
		monitored(2000, 10*time.Second),
		monitored(1000, time.Second),
		{
			Name: "tls", Title: "2,000 idle TLS connections", TLS: true, Trial: tryTLS,
			Figures: []Figure{
				{"handshake", "broker CPU of a handshake with CONNECT, µs"},
				{"bytes", "resident bytes each"},
				{"after", "resident bytes each after 16 KiB each way"},
			},
		},
		{
			Name: "store-alone", Title: "1 session away, 1 publisher, 256 B, QoS 1, one message under way",
			Plan: load.Plan{Subscribers: 1, Size: 256}, Keep: true, Alone: true, Trial: tryAlone,
			Figures: []Figure{
				{"ack", "median acknowledgement, µs"},
				{"sync", "median of a bare write and fsync between them, µs"},
				{"ratio", "acknowledgement / bare fsync"},
			},
		},
		{
			Name: "store-wide", Title: "10,000 offline sessions, each message to all",
			Plan: load.Plan{Subscribers: 10_000, Size: 128 << 10}, Keep: true, Alone: true, Trial: tryWide,
			Figures: []Figure{
				{"ack", "median acknowledgement of 128 KiB, ms"},
				{"slowest", "slowest of 20, ms"},
				{"payloads", "written to the disk per message, in payloads"},
				{"lost", "lost"},
			},
		},
		{
			Name:  "heavy-queued",
			Title: "10,000,000 messages of 64 B queued for 1000 offline sessions",
			Plan:  load.Plan{Load: load.Offline, Publishers: 10, Subscribers: 1000, Size: 64, QoS: 1, Window: 200, Count: 10_000_000},
			Keep:  true,
			Alone: true, Once: true,
			Trial: tryQueued,
			Figures: []Figure{
				{"rate", "acknowledged per second"},
				{"rss", "with all of them queued," + mb},
				{"restart", "restart after kill -9, s"},
				{"rss-after", "after the restart," + mb},
				{"peak", "the most since the restart," + mb},
				{"lost", "lost of those of 10 sessions"},
			},
		},
		{
			Name: "heavy-sessions", Title: "1,000,000 offline sessions, one subscription each",
			Plan: load.Plan{Subscribers: 1_000_000}, Keep: true, Alone: true, Once: true, Trial: tryMany,
			Figures: []Figure{
				{"made", "made per second"},
				{"rss", "with all of them," + mb},
				{"restart", "restart after kill -9, s"},
				{"rss-after", "after the restart," + mb},
				{"peak", "the most since the restart," + mb},
			},
		},
		{
			Name: "heavy-retained", Title: "1,000,000 retained messages of 64 B, and 1000 live ones a second",
			Plan: load.Plan{Size: 64, Count: 1_000_000}, Alone: true, Once: true, Trial: tryRetained,
			Figures: []Figure{
				{"made", "acknowledged per second"},
				{"bytes", "resident bytes each, beside the payload"},
				{"restart", "restart after kill -9, s"},
				{"delivered", "delivered to one that subscribes to #, complete, per second"},
				{"alone", "median latency of live messages before, µs"},
				{"beside", "median latency of live messages meanwhile, µs"},
				{"ratio", "meanwhile / before"},
				{"peak", "the most since the restart," + mb},
			},
		},
	}
}

// mb ends the titles of figures about memory.
const mb = " resident, MB"

// monitored is the load of a monitor that runs n probes at an interval.
func monitored(n int, every time.Duration) Load {
	return Load{
		Name:  fmt.Sprintf("monitor-%d", n),
		Title: fmt.Sprintf("`myelin monitor` on one core, %d probes every %v", n, every),
		Alone: true,
		Trial: tryMonitor,
		Plan:  load.Plan{Clients: n, Rate: float64(n) / every.Seconds()},
		Figures: []Figure{
			{"missed", "runs missed"},
			{"failed", "runs failed"},
			{"late", "99 of 100 runs begin behind their time by at most, ms"},
			{"cpu", "CPU of a run, ms"},
			{"peak", "the most" + mb},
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
	// Count replaces Warm and Measure for deliveries, unless it is 0: a run ends when so many messages have arrived,
	// however slow the machine is.
	Count uint64
}
