package broker

import (
	"math"
	"slices"
	"strconv"
	"strings"

	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

func (p forProgram) QueueLimitsOf(clientID string) []sess.NamedLimit {
	return p.b.queueLimitsAt(clientID, p.b.queueLevel(clientID))
}

// queueLimitsAt returns the limits of a client's queue when it is at the given level.
func (b *Broker) queueLimitsAt(clientID string, level store.QueueLevel) (all []sess.NamedLimit) {
	own, who := b.directory.queueQuota(clientID)
	limits := b.shape.rules().Queue.With(own)
	if !sess.UsesBurstRoom(clientID) {
		limits.Growth = sess.Growth{}
	}
	// The capacity is lower than a default if another limit comes first.
	if level.Messages > 0 && limits.Growth.Messages {
		limits.Messages = max(limits.Messages, int(min(level.Capacity, math.MaxInt)))
	}
	if level.Messages > 0 && limits.Growth.Bytes {
		further := (level.Capacity - int64(level.Messages)) * int64(level.Bytes/level.Messages)
		limits.Bytes = max(limits.Bytes, int(min(int64(level.Bytes)+further, math.MaxInt)))
	}
	add := func(x sess.NamedLimit, key string, field func(sess.Quota) int) {
		if field(own) > 0 {
			x.Quota = b.options().quotaSetting(who, key, func(q *Quota) bool { return field(q.queue()) == x.Limit })
		}
		if x.Limit > 0 {
			all = append(all, x)
		}
	}
	messages := sess.NamedLimit{Name: "queue.max_messages", Limit: limits.Messages, Grows: limits.Growth.Messages}
	add(messages, "max_queued_messages", func(q sess.Quota) int { return q.Messages })
	bytes := sess.NamedLimit{Name: "queue.max_bytes", Limit: limits.Bytes, Grows: limits.Growth.Bytes}
	add(bytes, "max_queued_bytes", func(q sess.Quota) int { return q.Bytes })
	return all
}

// queueLevel returns how full a client's queue is, in the store or else in memory.
func (b *Broker) queueLevel(clientID string) (level store.QueueLevel) {
	if b.optional.gauge != nil {
		level = b.optional.gauge.LevelOf(clientID)
	}
	s := b.registry.lookup(clientID)
	if level.Messages > 0 || s == nil {
		return level
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.liveState == nil || s.durable() || s.out.Send.Queued() == 0 {
		return level
	}
	return store.QueueLevel{Messages: s.out.Send.Queued(), Bytes: s.out.Send.QueueBytes, Capacity: b.memoryQueues.capacity(b.options(), s)}
}

func (p forProgram) QueueQuota(clientID string) string {
	if !p.b.options().limitsQueues {
		return ""
	}
	var settings []string
	for _, x := range p.b.queueLimitsAt(clientID, store.QueueLevel{}) {
		if x.Quota != "" {
			settings = append(settings, x.Quota+" is "+strconv.Itoa(x.Limit))
		}
	}
	return strings.Join(settings, " and ")
}

// quotaSetting names the setting that gives a client a limit. The quota of a user includes the values of its listener
// and of all clients, so the result is the most general quota in that chain that has the limit.
func (o *Options) quotaSetting(who *Client, key string, hasLimit func(*Quota) bool) string {
	name := key + " in the quotas of another node"
	for _, c := range []*Client{who, {Listener: who.Listener}, {}} {
		i := slices.Index(o.compiledQuotas, o.quotaFor(c))
		if i < 0 || !hasLimit(&o.Quotas[i]) {
			break
		}
		switch q := &o.Quotas[i]; {
		case len(q.Users) > 0:
			name = "quotas.users." + c.Username + "." + key
		case len(q.Roles) > 0:
			name = "quotas.roles." + q.Roles[0] + "." + key
		case len(q.Listeners) > 0:
			name = "quotas." + key + " of listener " + c.Listener
		default:
			name = "quotas." + key
		}
	}
	return name
}
