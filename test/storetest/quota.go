package storetest

import (
	"errors"
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// offline returns a session with a quota, whose client has left.
func (k *kit) offline(id string, q session.Quota) *client {
	c := k.session(id)
	c.s.SetQuota(q)
	c.s.Detach(100, false, nil, 0)
	return c
}

// publishRange publishes the messages t/first to t/last, of four bytes each.
func (k *kit) publishRange(first, last int, to ...store.Target) {
	k.Helper()
	for i := first; i <= last; i++ {
		k.must(k.message(fmt.Sprint("t/", i), 0), to...)
	}
}

// testQuotaRaises has a general limit of two messages.
func testQuotaRaises(k *kit) {
	long := k.offline("long", session.Quota{Messages: 4})
	short := k.offline("short", session.Quota{Messages: 1})
	usual := k.offline("usual", session.Quota{})
	k.publishRange(1, 5, long.target(), short.target(), usual.target())
	k.stats("full", store.Stats{Sessions: 3, Queued: 7, QueuedBytes: 28, Dropped: 8})
	k.session("short").expect("lower quota", 0, "t/5")
	k.session("usual").expect("no quota", 0, "t/4", "t/5")
	long = k.session("long")
	long.expect("higher quota", 0, "t/2", "t/3", "t/4", "t/5")
	if got := long.s.Quota(); got != (session.Quota{Messages: 4}) {
		k.Errorf("the resumed session has the quota %v, want 4 messages", got)
	}
	long.s.Detach(100, false, nil, 0)
	if got := k.claim(store.ClaimRequest{ClientID: "long", Clean: true, Expiry: 100}).s.Quota(); got != (session.Quota{}) {
		k.Errorf("a new session has the quota %v, want none", got)
	}
}

// testQuotaChanges changes the quota of an offline client. The general limit is two messages.
func testQuotaChanges(k *kit) {
	a := k.offline("a", session.Quota{})
	k.publishRange(1, 2, a.target())
	a.s.SetQuota(session.Quota{Messages: 4})
	k.publishRange(3, 4, a.target())
	k.stats("raised", store.Stats{Sessions: 1, Queued: 4, QueuedBytes: 16})
	a.s.SetQuota(session.Quota{Messages: 1})
	k.stats("lowered", store.Stats{Sessions: 1, Queued: 4, QueuedBytes: 16})
	k.publishRange(5, 5, a.target())
	k.stats("above the quota", store.Stats{Sessions: 1, Queued: 4, QueuedBytes: 16, Dropped: 1})
	a = k.session("a")
	a.expect("lowered", 0, "t/2", "t/3", "t/4", "t/5")
	a.s.Detach(100, false, nil, 0)
	a.s.SetQuota(session.Quota{})
	k.publishRange(6, 8, a.target())
	k.session("a").expect("removed", 0, "t/7", "t/8")
}

// testQuotaBytes has general limits of four messages and eight bytes. A quota replaces each of them separately.
func testQuotaBytes(k *kit) {
	some := k.offline("some", session.Quota{Bytes: 12})
	many := k.offline("many", session.Quota{Bytes: 100})
	counted := k.offline("counted", session.Quota{Messages: 100})
	k.publishRange(1, 5, some.target(), many.target(), counted.target())
	k.session("some").expect("own bytes", 0, "t/1", "t/2", "t/3")
	k.session("many").expect("general messages", 0, "t/1", "t/2", "t/3", "t/4")
	k.session("counted").expect("general bytes", 0, "t/1", "t/2")
}

// testQuotaRefuses has limits of two messages for each queue, and five for all.
func testQuotaRefuses(k *kit) {
	a := k.offline("a", session.Quota{Messages: 3})
	refused := func(total bool) {
		k.Helper()
		err := k.publish(k.message("t/9", 0), store.Inbound{}, a.target())
		if q, ok := errors.AsType[*store.QuotaError](err); !ok || q.Total != total {
			k.Errorf("got %v, want a QuotaError with Total %v", err, total)
		}
	}
	k.publishRange(1, 3, a.target())
	refused(false)
	a.s.SetQuota(session.Quota{Messages: 100})
	k.publishRange(4, 5, a.target())
	refused(true)
}
