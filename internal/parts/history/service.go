package history

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/cluster"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/forward"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/parts/diagnosis"
	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/myelin-mqtt/myelin/topic"
)

type service struct {
	*part.Host
	API
	others otherNodes
	// closeLedger makes the history save its ledger for the last time.
	closeLedger func()
}

func newService(h *part.Host) part.Service {
	s := &service{Host: h}
	return part.Service{
		Name: "the history", State: &s.API, Options: s.prepare, Start: s.start, Extend: s.extend,
		Reloaded: func(c config.Config) { forwards.Warn(h.Log, warnings(c)) },
		Shared:   func() map[string]string { return h.Values(section) },
		Closing:  func() { s.closeLedger() },
	}
}

func (s *service) settings() Settings { return config.Of[Settings](*s.Current.Load()) }

func (s *service) extend(o *api.Options) {
	s.Messages = s.active
	s.Forwards = part.Find[forwards.Service](s.Host).Set
	s.Keeps = s.keeps
	part.Find[forwards.Service](s.Host).AddSource(s.lastMessages)
	part.Find[diagnosis.API](s.Host).Recorded = s.topics
	s.Extend(o)
	if s.others.node != nil {
		o.Routes = append(o.Routes, s.routeForNodes)
	}
}

// topics implements diagnosis.TopicSource.
func (s *service) topics(ctx context.Context, filter string, period time.Duration, yield func(name string)) (bool, error) {
	h := s.active()
	if h == nil {
		return false, nil
	}
	return true, h.Topics(ctx, recorder.Query{Filter: filter, From: time.Now().Add(-period).UnixMilli(), To: math.MaxInt64}, yield)
}

// lastMessages offers recent messages from the history as samples for a preview. Store.Read cannot read backwards, so
// lastMessages reads the most recent period first, and then earlier periods until it has enough messages.
func (s *service) lastMessages(ctx context.Context, filter string, offer forwards.Offer) {
	const enough, atMost = 100, 20_000
	h := s.active()
	now := time.Now()
	read := 0
	to := int64(math.MaxInt64)
	for _, back := range []time.Duration{time.Second, time.Minute, time.Hour, 24 * time.Hour} {
		if h == nil || read >= enough {
			return
		}
		from := now.Add(-back).UnixMilli()
		// Errors are ignored, because the preview has other sources.
		_ = h.Read(ctx, recorder.Query{Filter: filter, From: from, To: to}, func(r *recorder.Record) bool {
			offer(&r.Message, r.Client, r.Time())
			read++
			return read < atMost
		})
		to = from - 1
	}
}

// specs returns the forward of the history, if the configuration has one.
func (s *service) specs(c config.Config) ([]forward.Spec, error) {
	h := config.Of[Settings](c)
	switch {
	case len(h.Topics) == 0:
		return nil, nil
	case s.Store == nil:
		return nil, fault.New("the history needs a data directory", "restart the broker to apply the new durability")
	}
	return []forward.Spec{s.Store.Spec(recorder.Settings(h))}, nil
}

// prepare creates the history's store even if no history is configured, because a reload may add one. It runs before
// the broker opens, so that messages that the broker drops while opening are counted.
func (s *service) prepare(o *broker.Options) {
	o.Events.Dropped = s.countGap
	if c := s.Started; c.Durability != "memory" {
		var others recorder.Cluster
		if c.Node != "" {
			others = &s.others
		}
		s.Store = recorder.New(recorder.Options{
			Dir: filepath.Join(c.Data, disk.HistoryDir), Logger: s.Log, Memory: budget.OfProgram(), Cluster: others,
			Disk: func() (free, total int64) {
				u, _ := vfs.Default.GetDiskUsage(c.Data) // zeros stand for unknown
				return int64(u.AvailBytes), int64(u.TotalBytes)
			},
		})
	}
}

// start adds the forward of the history, and lets it keep its ledger in the catalog.
func (s *service) start(context.Context) (stop func(), err error) {
	s.closeLedger = func() {}
	forwards.Warn(s.Log, warnings(s.Started))
	if n := *part.Find[*cluster.Node](s.Host); n != nil {
		s.others.node = n
		s.others.started.Store(s.active() == nil)
		n.ReportHistory(s.describe)
	}
	if err := part.Find[forwards.Service](s.Host).Add(s.specs); err != nil {
		return nil, err
	}
	if s.Store == nil || s.Catalog == nil {
		return s.closeLedger, nil
	}
	records := &ledgerRecords{catalog: s.Catalog, all: map[string]store.Record{}}
	if err := s.Catalog.Follow(ledgerPrefix, records.follow); err != nil {
		return nil, fmt.Errorf("read the list of the history's files and gaps: %w", err)
	}
	s.closeLedger = sync.OnceFunc(s.Store.KeepLedger(records, s.Broker, s.Started.Node))
	return s.closeLedger, nil
}

// countGap handles broker.Events.Dropped. It records a gap if the dropped message was meant for a history.
func (s *service) countGap(clientID, topic string, why broker.DropReason) {
	if s.Store != nil && (store.IsHistoryOfNode(clientID) || (clientID == store.HistoryID && s.active() != nil)) {
		s.Store.Dropped(clientID, topic, why, s.settings().Except)
	}
}

func (s *service) keeps(name string) bool { return s.settings().Keeps(name) }

// Keeps reports whether the history records a topic.
func (c Settings) Keeps(name string) bool {
	matches := func(filter string) bool { return topic.Match(filter, name) }
	return slices.ContainsFunc(c.Topics, matches) && !slices.ContainsFunc(c.Except, matches) && !recorder.IsSecretTopic(name)
}

// active returns the history, or nil while the configuration has none.
func (s *service) active() *recorder.Store {
	if len(s.settings().Topics) == 0 {
		return nil
	}
	return s.Store
}
