package transport

import (
	"context"
	"crypto"
	"crypto/tls"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

// These tests run on virtual time, so the speed of the machine does not change their counts.

// slowSigner computes one signature at a time, and counts them.
type slowSigner struct {
	crypto.Signer
	takes      time.Duration
	processor  chan struct{}
	signatures atomic.Int64
}

func (s *slowSigner) Sign(random io.Reader, digest []byte, o crypto.SignerOpts) ([]byte, error) {
	s.processor <- struct{}{}
	time.Sleep(s.takes)
	<-s.processor
	s.signatures.Add(1)
	return s.Signer.Sign(random, digest, o)
}

// slowDevice is a client's connection that needs time for the server's first answer.
type slowDevice struct {
	net.Conn
	needs time.Duration
}

func (d *slowDevice) Read(p []byte) (int, error) {
	n, err := d.Conn.Read(p)
	if n > 0 {
		time.Sleep(d.needs)
		d.needs = 0
	}
	return n, err
}

// storm is a server with a slow signer, on a simulated network.
type storm struct {
	network *simulated.Listener
	signer  *slowSigner

	mu       sync.Mutex
	refusals map[cause.Kind]int
}

func newStorm(t *testing.T, o Options, signatureTime time.Duration) *storm {
	config := serverTLS()
	key := config.Certificates[0].PrivateKey.(crypto.Signer)
	x := &storm{
		network:  simulated.Listen(),
		signer:   &slowSigner{Signer: key, takes: signatureTime, processor: make(chan struct{}, 1)},
		refusals: map[cause.Kind]int{},
	}
	config.Certificates[0].PrivateKey = x.signer
	h := admittingEcho()
	h.refused = func(why error) {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.refusals[cause.KindOf(why)]++
	}
	o.Driver = "goroutine"
	s, err := New(h, o)
	if err != nil {
		t.Fatal(err)
	}
	s.handshakes.maxComputing = computingPerCore
	t.Cleanup(func() { _ = s.Close(context.Background()) })
	if _, err := s.Listen("tls://127.0.0.1:0", ListenOptions{TLS: config, Open: x.network}); err != nil {
		t.Fatal(err)
	}
	return x
}

// device describes how a client connects.
type device struct {
	needs, givesUpAfter time.Duration
}

// attempt connects once, and reports whether the server has admitted the device.
func (x *storm) attempt(d device) bool {
	ctx, cancel := context.WithTimeout(context.Background(), d.givesUpAfter)
	defer cancel()
	raw, err := x.network.Dial(ctx, "", "")
	if err != nil {
		return false
	}
	defer raw.Close()
	context.AfterFunc(ctx, func() { _ = raw.Close() })
	nc := tls.Client(&slowDevice{raw, d.needs}, &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}})
	if _, err := nc.Write(frame(1, 20)); err != nil {
		return false
	}
	_, err = io.ReadFull(nc, make([]byte, 20))
	return err == nil
}

// connect retries with a backoff for up to ten minutes. It returns the number of attempts, or 0 if all have failed.
func (x *storm) connect(d device, seed int) (attempts int) {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
	pause := time.Second
	for began := time.Now(); time.Since(began) < 10*time.Minute; pause = min(2*pause, 16*time.Second) {
		attempts++
		if x.attempt(d) {
			return attempts
		}
		time.Sleep(pause/2 + time.Duration(random.Int64N(int64(pause/2))))
	}
	return 0
}

// connectAll starts n devices, one after each interval. It returns how many have needed each number of attempts.
func (x *storm) connectAll(n int, interval time.Duration, d device) (byAttempts map[int]int) {
	results := make(chan int)
	for i := range n {
		go func() { results <- x.connect(d, i) }()
		time.Sleep(interval)
	}
	byAttempts = map[int]int{}
	for range n {
		byAttempts[<-results]++
	}
	return byAttempts
}

// stall opens a connection after each interval, which stalls after the server's answer. The result stops that.
func (x *storm) stall(t *testing.T, interval time.Duration) (stop func()) {
	clientHello := hello(t)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			wg.Go(func() {
				if nc, err := x.network.Dial(ctx, "", ""); err == nil {
					_, _ = nc.Write(clientHello)
					_, _ = io.Copy(io.Discard, nc)
					_ = nc.Close()
				}
			})
			time.Sleep(interval)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

func TestAStormWastesFewSignatures(t *testing.T) {
	t.Parallel()
	const second = time.Second
	const quickCases = 2
	for i, c := range []struct {
		name          string
		o             Options
		signatureTime time.Duration
		device        device
		maxWaste      int64 // in percent
	}{
		{"slow signer", Options{}, 25 * time.Millisecond, device{3 * second, 10 * second}, 5},
		{"few slots", Options{MaxHandshakes: 50}, time.Millisecond, device{3 * second, 10 * second}, 5},
		{"few pending connections", Options{MaxConnecting: 400, MaxHandshakes: 100_000}, 25 * time.Millisecond,
			device{3 * second, 10 * second}, 5},
		{"very slow devices", Options{MaxHandshakes: 100}, time.Millisecond, device{8 * second, 30 * second}, 30},
		{"impatient devices", Options{ConnectTimeout: time.Minute}, 25 * time.Millisecond, device{second / 2, 3 * second}, 30},
	} {
		t.Run(c.name, func(t *testing.T) {
			if i >= quickCases {
				need.Long(t)
			}
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const devices = 800
				x := newStorm(t, c.o, c.signatureTime)
				if failed := x.connectAll(devices, 0, c.device)[0]; failed > 0 {
					t.Errorf("%d of %d devices did not get in", failed, devices)
				}
				if wasted := x.signer.signatures.Load() - devices; 100*wasted > c.maxWaste*devices {
					t.Errorf("%d signatures were wasted for %d devices, want at most %d %%", wasted, devices, c.maxWaste)
				}
				synctest.Wait()
				x.mu.Lock()
				defer x.mu.Unlock()
				blamed := maps.Clone(x.refusals)
				delete(blamed, cause.Crowded)
				if len(blamed) > 0 || x.refusals[cause.Crowded] == 0 {
					t.Errorf("the causes of refusals are %v, want only %q", x.refusals, cause.Crowded)
				}
			})
		})
	}
}

func TestNoClientStarvesUnderASteadyLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const devices = 600
		x := newStorm(t, Options{}, 19*time.Millisecond)
		got := x.connectAll(devices, 20*time.Millisecond, device{3 * time.Second, 5 * time.Second})
		if got[1] != devices {
			t.Errorf("devices by their number of attempts: %v, want one attempt each", got)
		}
	})
}

// The slots last for 3.2 s of the flood, so they suffice only with the shortest grace period. All connections have the
// same address, so healthy clients get no priority.
func TestStalledHandshakesMakeRoomAndSlowDevicesReturn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newStorm(t, Options{MaxHandshakes: 80}, time.Millisecond)
		stop := x.stall(t, 40*time.Millisecond)
		if got := x.connectAll(200, 300*time.Millisecond, device{0, 10 * time.Second}); got[1] != 200 {
			t.Errorf("healthy clients by their number of attempts: %v, want one attempt each", got)
		}
		stop()
		before := x.signer.signatures.Load()
		const devices = 400
		failed := x.connectAll(devices, 0, device{3 * time.Second, 10 * time.Second})[0]
		if wasted := x.signer.signatures.Load() - before - devices; failed > 0 || wasted > devices/2 {
			t.Errorf("after the flood, %d of %d slow devices did not get in, and %d signatures were wasted", failed, devices, wasted)
		}
	})
}

func TestABurstWaitsForFewPendingConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newStorm(t, Options{MaxConnecting: 64}, time.Millisecond)
		if got := x.connectAll(200, 0, device{1100 * time.Millisecond, 10 * time.Second}); got[1] != 200 {
			t.Errorf("devices by their number of attempts: %v, want one attempt each", got)
		}
	})
}

func TestAFewSlowDevicesDoNotProtectAFlood(t *testing.T) {
	limits := newHandshakeLimits(10 * time.Second)
	for i := range 1000 {
		isSample := limits.start()
		if i%11 == 0 {
			limits.succeeded(3*time.Second, isSample)
		} else {
			limits.stalled(!isSample, isSample)
		}
	}
	if got := limits.gracePeriod(); got != 2*time.Second {
		t.Errorf("the grace period is %v, want 2 s", got)
	}
}
