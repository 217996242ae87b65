package chaos

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/fault"
)

// Load is what a test does.
type Load struct {
	Name    string
	Version packet.Version
	QoS     packet.QoS // 1 or 2
	// Mix selects the faults, and Faults is their number in a short test.
	Mix    fault.Mix
	Faults int
	// Most limits the faults of a long test if each is slow; 0 means no limit.
	Most int
	// Graves is the average number of messages between two crashes of each client; 0 means no crashes. Clients that
	// crash have a Store.
	Graves int
	// KeepAlive is 0 if the client only has to notice closed connections.
	KeepAlive time.Duration
	// Damaged means that bytes are corrupted in transit, so there are no guarantees for the messages.
	Damaged bool
}

// Cuts returns a mix in which connections end at any byte, and are sometimes slow.
func Cuts() fault.Mix {
	return fault.Mix{
		Kinds: []fault.Kind{fault.Cut, fault.Cut, fault.Cut, fault.Reset, fault.Reset, fault.Halve, fault.Delay, fault.Refuse},
		Every: 3000, Pause: 10 * time.Millisecond,
	}
}

// Test runs the load against brokers started by serve, which returns tcp://HOST:PORT and stops the broker when its test
// ends. The test is short unless MYELIN_CHAOS sets the number of faults, such as 1000, which are split over several
// seeds. MYELIN_CHAOS_SEED selects a single seed.
func (l Load) Test(t *testing.T, serve func(t *testing.T) (url string)) {
	total := number(t, "MYELIN_CHAOS", l.Faults)
	if l.Most > 0 {
		total = min(total, l.Most)
	}
	most := max(l.Faults, 100) // of one seed
	if seed := number(t, "MYELIN_CHAOS_SEED", 0); seed != 0 {
		l.run(t, serve(t), uint64(seed), min(most, total))
		return
	}
	for seed, done := 1, 0; done < total && !t.Failed(); seed++ {
		more := min(most, total-done)
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { l.run(t, serve(t), uint64(seed), more) })
		done += more
	}
}

// number reads a number from an environment variable.
func number(t *testing.T, name string, otherwise int) int {
	t.Helper()
	s := os.Getenv(name)
	if s == "" {
		return otherwise
	}
	n, err := strconv.Atoi(s)
	if err != nil || n <= 0 {
		t.Fatalf("%s=%s is not a number above 0", name, s)
	}
	return n
}
