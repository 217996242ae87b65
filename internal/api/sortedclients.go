package api

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

// sortKeys are the values that clients are sorted by, in descending order. Of equal ones those that are connected come
// first, sorted by client identifier.
func sortKeys() map[string]func(i *broker.SessionInfo) int64 {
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
		"newest":        func(i *broker.SessionInfo) int64 { return i.Since.Unix() },
		"oldest":        func(i *broker.SessionInfo) int64 { return -i.Since.Unix() },
	}
}

// A sorted page needs a look at all sessions. So that this takes little of the broker's time, however many people look,
// they share what was seen for restOfLists times as long as the look took.
const (
	restOfLists = 20
	maxLists    = 8
	lifeOfLists = 30 * time.Second // after the last request
)

// clientLists keeps the clients with the values by which they are sorted. The zero value is ready.
type clientLists struct {
	mu   sync.Mutex // guards the fields below
	all  map[listQuestion]*clientList
	done *time.Timer // forgets them
}

// listQuestion identifies a list.
type listQuestion struct {
	sort, state string
	sessionFilter
}

// clientList has the clients of a list in any order. Its rows do not change.
type clientList struct {
	mu    sync.Mutex // held while the list is made; guards the fields below
	rows  []listCursor
	until time.Time
}

// of returns the list for a question, which make makes if there is none or if it is too old.
func (l *clientLists) of(q listQuestion, make func() ([]listCursor, error)) ([]listCursor, error) {
	l.mu.Lock()
	if l.done == nil {
		l.done = time.AfterFunc(lifeOfLists, l.forget)
	}
	l.done.Reset(lifeOfLists)
	x := l.all[q]
	if x == nil {
		if len(l.all) >= maxLists || l.all == nil {
			l.all = map[listQuestion]*clientList{}
		}
		x = &clientList{}
		l.all[q] = x
	}
	l.mu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	begun := time.Now()
	if begun.Before(x.until) {
		return x.rows, nil
	}
	rows, err := make()
	if err == nil {
		end := time.Now()
		x.rows, x.until = rows, end.Add(restOfLists*end.Sub(begun))
	}
	return rows, err
}

func (l *clientLists) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = nil
}

// close stops the timer.
func (l *clientLists) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.done != nil {
		l.done.Stop()
	}
}

// compareRows orders a list: the highest key first.
func compareRows(a, b listCursor) int {
	return cmp.Or(cmp.Compare(b.Key, a.Key), cmp.Compare(a.ID, b.ID))
}

// sortedClients returns a page of a sorted list. The order may be a little older than what the page says of each
// client.
func (s *Server) sortedClients(
	ctx context.Context, in *clientsIn, rates *rates, meant func(*broker.SessionInfo) bool,
) (Page[Client], error) {
	page := Page[Client]{Items: []Client{}}
	behind, err := parseListCursor(in.Cursor)
	if err != nil {
		return page, err
	}
	key := sortKeys()[in.Sort]
	switch in.Sort {
	case "rate_in":
		key = func(i *broker.SessionInfo) int64 { in, _ := rates.of(i); return perHour(in) }
	case "rate_out":
		key = func(i *broker.SessionInfo) int64 { _, out := rates.of(i); return perHour(out) }
	}
	rank := func(i *broker.SessionInfo) int64 {
		if i.Connected && in.Sort != "client_id" {
			return 2*key(i) + 1
		}
		return 2 * key(i)
	}
	rows, err := s.lists.of(listQuestion{in.Sort, in.State, in.sessionFilter}, func() (all []listCursor, err error) {
		s.o.Broker.Sessions(0, func(i broker.SessionInfo) bool {
			if meant(&i) {
				all = append(all, listCursor{rank(&i), i.ClientID})
			}
			return ctx.Err() == nil
		})
		return all, ctx.Err()
	})
	if err != nil {
		return page, err
	}
	if in.Cursor == "" {
		behind = listCursor{Key: math.MaxInt64}
	}
	first := firstRows(rows, behind, in.Limit+1)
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

// firstRows returns the first rows after a place in the order.
func firstRows(rows []listCursor, behind listCursor, most int) (first []listCursor) {
	for _, x := range rows {
		if len(first) == most && compareRows(x, first[most-1]) >= 0 || compareRows(x, behind) <= 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(first, x, compareRows)
		first = slices.Insert(first[:min(len(first), most-1)], at, x)
	}
	return first
}
