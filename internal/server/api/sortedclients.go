package api

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

// sortKeys returns, for each sort order, a function that computes a client's key. Clients are sorted by descending key.
// Among equal keys, connected clients come first, in the order of their identifiers.
func sortKeys(r *rates) map[string]func(i *broker.SessionInfo) int64 {
	return map[string]func(i *broker.SessionInfo) int64{
		"client_id":     func(*broker.SessionInfo) int64 { return 0 },
		"bytes":         func(i *broker.SessionInfo) int64 { return i.Bytes },
		"queued":        func(i *broker.SessionInfo) int64 { return int64(i.Queued) },
		"inflight":      func(i *broker.SessionInfo) int64 { return int64(i.Inflight) },
		"outbound":      func(i *broker.SessionInfo) int64 { return int64(i.Outbound) },
		"subscriptions": func(i *broker.SessionInfo) int64 { return int64(i.Subscriptions) },
		"publish_in":    func(i *broker.SessionInfo) int64 { return int64(i.PublishIn) },
		"publish_out":   func(i *broker.SessionInfo) int64 { return int64(i.PublishOut) },
		"payload_in":    func(i *broker.SessionInfo) int64 { return int64(i.PayloadIn) },
		"payload_out":   func(i *broker.SessionInfo) int64 { return int64(i.PayloadOut) },
		"rate_in":       func(i *broker.SessionInfo) int64 { in, _ := r.of(i); return perHour(in) },
		"rate_out":      func(i *broker.SessionInfo) int64 { _, out := r.of(i); return perHour(out) },
		"newest":        func(i *broker.SessionInfo) int64 { return i.Since.Unix() },
		"oldest":        func(i *broker.SessionInfo) int64 { return -i.Since.Unix() },
	}
}

// Sorting the clients requires reading all sessions, so the resulting list is cached. Its lifetime is the time that it
// took to build, multiplied by listReuseFactor. Even frequent requests therefore use little of the broker's time.
const (
	listReuseFactor = 20
	maxLists        = 8
	listLifetime    = 30 * time.Second // after the last request
)

// clientLists caches lists of clients with their sort keys. The zero value is ready to use.
type clientLists struct {
	cache[map[listQuestion]*clientList]
}

// listQuestion identifies a list.
type listQuestion struct {
	sort, state string
	sessionFilter
}

// clientList has the clients of a list in any order. Its rows do not change.
type clientList struct {
	mu    sync.Mutex // held while the list is made; guards the fields below
	rows  []ListCursor
	until time.Time
}

// of returns the list for a question. It calls build if there is none, or if it is too old.
func (l *clientLists) of(q listQuestion, build func() ([]ListCursor, error)) ([]ListCursor, error) {
	l.mu.Lock()
	l.keepFor(listLifetime)
	x := l.value[q]
	if x == nil {
		if len(l.value) >= maxLists || l.value == nil {
			l.value = map[listQuestion]*clientList{}
		}
		x = &clientList{}
		l.value[q] = x
	}
	l.mu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	begun := time.Now()
	if begun.Before(x.until) {
		return x.rows, nil
	}
	rows, err := build()
	if err == nil {
		end := time.Now()
		x.rows = rows
		x.until = end.Add(listReuseFactor * end.Sub(begun))
	}
	return rows, err
}

// sortedClients returns one page of a filtered and sorted list of clients. The sort keys come from a cache, so they may
// be slightly older than the figures shown on the page.
func (s *Server) sortedClients(
	ctx context.Context, in *clientsIn, rates *rates, meant func(*broker.SessionInfo) bool,
) (page Page[Client], err error) {
	behind, err := ParseCursor[ListCursor](in.Cursor)
	if err != nil {
		return page, err
	}
	key := sortKeys(rates)[in.Sort]
	rank := func(i *broker.SessionInfo) int64 {
		if i.Connected && in.Sort != "client_id" {
			return 2*key(i) + 1
		}
		return 2 * key(i)
	}
	rows, err := s.lists.of(listQuestion{in.Sort, in.State, in.sessionFilter}, func() (all []ListCursor, err error) {
		s.o.Broker.Sessions(0, func(i broker.SessionInfo) bool {
			if meant(&i) {
				all = append(all, ListCursor{rank(&i), i.ClientID})
			}
			return ctx.Err() == nil
		})
		return all, ctx.Err()
	})
	if err != nil {
		return page, err
	}
	top := TopN[ListCursor]{N: in.Limit + 1, Compare: ListCursor.Compare}
	for _, x := range rows {
		if in.Cursor == "" || x.Compare(behind) > 0 {
			top.Add(x)
		}
	}
	first := top.Sorted()
	if len(first) > in.Limit { // one more shows whether there is a next page
		first = first[:in.Limit]
		page.Next = first[in.Limit-1].String()
	}
	var now []broker.SessionInfo
	for _, x := range first {
		if i, ok := s.o.Broker.Session(x.ID); ok && meant(&i) {
			now = append(now, i)
		}
	}
	slices.SortStableFunc(now, func(a, b broker.SessionInfo) int { return cmp.Compare(rank(&b), rank(&a)) })
	for _, i := range now {
		page.Items = append(page.Items, clientOf(i, rates))
	}
	return page, nil
}
