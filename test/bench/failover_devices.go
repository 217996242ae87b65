//go:build linux

package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	readingEvery      = time.Minute
	readingSize       = 200
	devicesPerAddress = 250 // below the limits of the generated configuration
)

// devicePlan describes the devices of one generator.
type devicePlan struct {
	First, Count int
	Servers      []string
	CA           []byte // PEM
}

// deviceStats is what devices have observed so far.
type deviceStats struct {
	Connects, Disconnects map[string]int    // by server
	Causes                map[string]string // of the first disconnect, by server
	LastConnect           time.Time
	LostSessions          int
	Commanded             int    // devices that have received a command
	Acked                 []int  // readings of each device
	Error                 string // of the first reading that failed
}

func newDeviceStats(count int) deviceStats {
	return deviceStats{Connects: map[string]int{}, Disconnects: map[string]int{}, Causes: map[string]string{}, Acked: make([]int, count)}
}

// add includes the devices that follow those of s.
func (s *deviceStats) add(next deviceStats) {
	for server, n := range next.Connects {
		s.Connects[server] += n
		s.Disconnects[server] += next.Disconnects[server]
		s.Causes[server] = cmp.Or(s.Causes[server], next.Causes[server])
	}
	if next.LastConnect.After(s.LastConnect) {
		s.LastConnect = next.LastConnect
	}
	s.LostSessions += next.LostSessions
	s.Commanded += next.Commanded
	s.Acked = append(s.Acked, next.Acked...)
	s.Error = cmp.Or(s.Error, next.Error)
}

// check returns an error if the devices have suffered more than the loss of their connections to the killed server.
func (s *deviceStats) check(killed string) error {
	for _, server := range slices.Sorted(maps.Keys(s.Disconnects)) {
		if n := s.Disconnects[server]; n > 0 && server != killed {
			return fmt.Errorf("%d devices were disconnected from %s, which was not killed; one of them: %s", n, server, s.Causes[server])
		}
	}
	if s.LostSessions > 0 {
		return fmt.Errorf("%d sessions were lost", s.LostSessions)
	}
	if s.Error != "" {
		return fmt.Errorf("publish a reading: %s", s.Error)
	}
	return nil
}

// offline returns the number of devices that have no connection to a running server.
func (s *deviceStats) offline(killed string) int {
	n := len(s.Acked)
	for server, connects := range s.Connects {
		if server != killed {
			n -= connects - s.Disconnects[server]
		}
	}
	return n
}

// devices are the clients of one generator. They run until its process exits.
type devices struct {
	plan  devicePlan
	tls   *tls.Config
	mu    sync.Mutex
	stats deviceStats
}

// connectDevices returns when all devices have subscribed.
func connectDevices(ctx context.Context, plan devicePlan) (*devices, error) {
	d := &devices{plan: plan, tls: trusting(plan.CA), stats: newDeviceStats(plan.Count)}
	return d, load.Parallel(ctx, plan.Count, 0, func(connecting context.Context, i int) error {
		c, err := d.connect(connecting, plan.First+i)
		if err != nil {
			return fmt.Errorf("connect %s: %w", user(plan.First+i), err)
		}
		go d.publish(ctx, c, plan.First+i)
		return nil
	})
}

// trusting returns the TLS settings of a small device: no session resumption, and no post-quantum key exchange.
func trusting(ca []byte) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca) // without a certificate, each handshake fails
	return &tls.Config{RootCAs: roots, ServerName: "localhost", CurvePreferences: []tls.CurveID{tls.X25519}}
}

// deviceDialer returns a dialer with the loopback address of device i.
func deviceDialer(i int) *net.Dialer {
	address := i / devicesPerAddress
	return &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(address>>8), byte(address))}, KeepAlive: -1}
}

func deviceTopic(i int, level string) string { return "devices/" + user(i) + "/" + level }

// reading returns the payload of the nth message of device i.
func reading(i, n int) string {
	return fmt.Sprintf("%-*s", readingSize, fmt.Sprintf(`{"device":%d,"reading":%d}`, i, n))
}

func (d *devices) connect(ctx context.Context, i int) (*client.Client, error) {
	// The devices of each node spread evenly over the other two when it fails.
	servers := slices.Clone(d.plan.Servers)
	if i%2 == 1 {
		slices.Reverse(servers[1:])
	}
	c, err := client.New(client.Options{
		Servers: servers, TLS: d.tls, Dial: deviceDialer(i).DialContext, Version: packet.V311,
		ClientID: user(i), Username: user(i), Password: []byte(password), SessionExpiry: -1,
		Will:       &packet.Will{Message: packet.Message{Topic: deviceTopic(i, "status"), Payload: []byte("offline"), QoS: 1}},
		MinBackoff: time.Second, MaxBackoff: 30 * time.Second,
		OnState: d.observer(), Inline: true, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	if err := c.Connect(ctx); err != nil {
		return nil, err
	}
	count := sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.stats.Commanded++
	})
	_, err = c.Subscribe(ctx, func(*client.Received) { count() }, client.Filter(deviceTopic(i, "command"), 1))
	return c, err
}

// observer returns a function that counts the changes of one device's connection.
func (d *devices) observer() func(client.StateEvent) {
	var last client.StateEvent
	hasSession := false
	return func(e client.StateEvent) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if last.State == client.Connected {
			d.stats.Disconnects[last.Server]++
			cause := fmt.Sprintf("%v, after a connection of %v", e.Err, e.At.Sub(last.At).Round(time.Second))
			d.stats.Causes[last.Server] = cmp.Or(d.stats.Causes[last.Server], cause)
		}
		last = e
		if e.State != client.Connected {
			return
		}
		d.stats.Connects[e.Server]++
		d.stats.LastConnect = time.Now()
		if hasSession && !e.SessionPresent {
			d.stats.LostSessions++
		}
		hasSession = true
	}
}

// publish sends the readings of device i, each after the acknowledgement of the one before.
func (d *devices) publish(ctx context.Context, c *client.Client, i int) {
	due := time.Now().Add(rand.N(readingEvery))
	for n := 0; clock.Sleep(ctx, time.Until(due)) == nil; n++ {
		due = due.Add(readingEvery)
		_, err := c.Publish(ctx, &client.Message{Topic: deviceTopic(i, "reading"), Payload: []byte(reading(i, n)), QoS: 1})
		d.mu.Lock()
		if err == nil {
			d.stats.Acked[i-d.plan.First]++
		} else {
			d.stats.Error = cmp.Or(d.stats.Error, err.Error())
		}
		d.mu.Unlock()
	}
}

func (d *devices) snapshot() deviceStats {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := newDeviceStats(0)
	s.add(d.stats)
	return s
}
