package broker

import (
	"reflect"

	"github.com/myelin-mqtt/myelin/internal/core/quota"
	"github.com/myelin-mqtt/myelin/internal/core/transport"
)

// LimitInfo describes a broker limit and its current usage.
type LimitInfo struct {
	// Name is the name of the setting. Two limits are not settings: "descriptors" counts the file descriptors of the
	// process, and "descriptors.clients" counts the clients that these descriptors allow.
	Name        string
	Limit, Used int64 // Limit is 0 if unlimited
}

// Limits returns the broker-wide limits.
func (b *Broker) Limits() []LimitInfo {
	o := b.options()
	r := b.shape.rules()
	st := b.store.Stats()
	all := []LimitInfo{
		{"limits.max_connections", int64(o.MaxConnections), b.slots.taken.Load()},
		{"queue.total_messages", r.Queue.TotalMessages, int64(st.Queued)},
		{"queue.total_bytes", r.Queue.TotalBytes, st.QueuedBytes},
		{"retain.max_messages", int64(r.MaxRetained), int64(st.Retained)},
		{"retain.max_bytes", r.MaxRetainedBytes, st.WholeRetained()},
		{"outcomes.max_size", o.outcomeLimits().MaxSize, b.store.Ledger().Usage().Pinned},
	}
	if used := transport.UsedFiles(); used > 0 {
		all = append(all, LimitInfo{"descriptors", int64(b.files.limit), int64(used)},
			LimitInfo{"descriptors.clients", int64(b.files.clients), b.slots.taken.Load()})
	}
	return all
}

// SlowClientBacklog returns how much is queued in memory for connected clients that are slower than their publishers:
// messages, and bytes of topics and payloads. Persistent sessions are not included.
func (b *Broker) SlowClientBacklog() (messages, bytes int64) {
	return b.memoryQueues.messages.Load(), b.memoryQueues.bytes.Load()
}

// QueueLimits returns the limits that apply to the queue of each session. Settings without a limit are omitted, and
// Used is not set.
func (b *Broker) QueueLimits() (all []LimitInfo) {
	q := b.shape.rules().Queue
	if q.Messages > 0 {
		all = append(all, LimitInfo{Name: "queue.max_messages", Limit: int64(q.Messages)})
	}
	if q.Bytes > 0 {
		all = append(all, LimitInfo{Name: "queue.max_bytes", Limit: int64(q.Bytes)})
	}
	return all
}

// LimitsOf returns the limits of a connected client, from Options and its Quota. Each limit is named after its setting.
// Settings without a limit are omitted, and Used is not set.
func (b *Broker) LimitsOf(clientID string) (all []LimitInfo) {
	c := b.registry.connected(clientID)
	if c == nil {
		return nil
	}
	t := c.quota(b.options())
	put := func(name string, limit int64) {
		if limit > 0 {
			all = append(all, LimitInfo{Name: name, Limit: limit})
		}
	}
	for f, v := range reflect.ValueOf(t.Bounds).Fields() {
		put(optionName(f.Name), numberIn(v))
	}
	put("default_inflight", int64(b.defaultWindow(clientID)))
	for i := range t.perSecond {
		for k, x := range t.perSecond[i].list() {
			put(quota.Names[i][k], int64(x))
		}
	}
	return all
}

// quota returns the quota that applies to a connection. Any goroutine may call it.
func (c *conn) quota(o *Options) *compiledQuota {
	if who := c.client.Load(); who != nil {
		return o.quotaFor(who)
	}
	return &o.defaultQuota
}

// defaultWindow returns the window of a connected client if Options.DefaultInflight has set it, and otherwise 0. An
// automatic window counts until it has grown to Options.MaxInflight.
func (b *Broker) defaultWindow(clientID string) int {
	s := b.registry.lookup(clientID)
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.connection() == nil || s.marks.Load()&markDefaultWindow == 0 || s.out.Send.Max >= b.options().MaxInflight {
		return 0
	}
	return int(s.out.Send.Max)
}
