package visits

import (
	"context"
	"log/slog"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/removed"
)

const (
	// fileName is the file in the data directory that records each client's last connection.
	fileName = "last-seen.jsonl"
	// saveStep is the interval at which the last connections are saved. It is long, to reduce the wear on an SD card.
	saveStep = 5 * time.Minute
	// maxVisits limits the absent clients that are remembered, besides one for each stored user.
	maxVisits = 250_000
)

// Start begins to record the connections of a broker, and to save them in a directory, unless that is "". users and
// gone may be nil.
func Start(b *broker.Broker, users *identity.Table, gone *removed.List, dir string, log *slog.Logger) (_ *Table, stop func()) {
	s := NewTable(users, int(budget.OfProgram().Share(maxVisits)))
	s.removed = gone
	s.claims = privileged.Of(b).Claims()
	s.loaded = make(chan struct{})
	file := newVisitFile(dir, log)
	started := time.Now()
	stopWatching := privileged.Of(b).WatchVisits(s.Note)
	stopSaving := background.Start(context.Background(), func(ctx context.Context) {
		s.ReadPresence(b)
		file.load(s, started)
		close(s.loaded)
		saved := started
		save := func() {
			now := time.Now()
			period := max(now.Sub(saved), now.Round(0).Sub(saved)) // only the wall clock runs during a suspension
			s.findLasting(b, period)
			file.save(s, time.Now())
			saved = now
		}
		for range clock.Ticks(ctx.Done(), saveStep) {
			save()
		}
		save()
	})
	return s, func() {
		stopWatching()
		stopSaving()
	}
}

// AwaitLoad waits until the table has the visits of the last run, or ctx ends.
func (s *Table) AwaitLoad(ctx context.Context) error {
	if s.loaded == nil {
		return nil
	}
	select {
	case <-s.loaded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Table) isLoaded() bool {
	select {
	case <-s.loaded:
		return true
	default:
		return s.loaded == nil
	}
}
