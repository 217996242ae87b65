package load

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/client"
)

// flow is one run of a load that publishes messages, as opposed to a load that only connects or subscribes.
type flow struct {
	*bench

	pubs    []*publisher
	subs    []*receiver
	conns   []Conn
	workers []*worker
	loops   []*loop // the workers' event loops, while they own the connections
	looping sync.WaitGroup

	// seqs tracks the received sequence numbers of each stream. A stream is one publisher's messages on one topic;
	// streams are numbered by publisher, then by topic.
	seqs    []sequence
	last    []uint64 // Shared: the last number plus one, for each stream and member
	stripes []sync.Mutex

	copies   int64 // deliveries of each message during the run
	acks     bool  // wait for acknowledgements; at QoS 0, until the message is written
	ack      *recorder
	receipts sync.Pool
	stopped  atomic.Bool
	stop     chan struct{} // closed with stopped
}

// parts returns the number of shards to give a latency recorder.
func parts() int { return min(2*runtime.GOMAXPROCS(0), 8) }

func (f *flow) run(ctx context.Context) error {
	f.prepare()
	defer func() {
		f.endLoops()
		f.closeAll(ctx, f.conns)
		if f.plan.Load == Offline || f.plan.Durable {
			f.forget(ctx)
		}
	}()
	if err := f.connect(ctx); err != nil {
		return err
	}
	if err := f.takeOver(); err != nil {
		return err
	}
	if f.res.Usage != nil {
		open, err := f.read()
		if err != nil {
			return err
		}
		f.res.Usage.Each = (open.rss - f.baseRSS) / int64(max(f.res.Connections, 1))
	}
	err := f.measure(ctx)
	if err == nil && f.plan.Load == Offline {
		err = f.comeBack(ctx)
	}
	f.finish(ctx, err == nil)
	return err
}

// prepare initializes everything that needs no connection.
func (f *flow) prepare() {
	p := &f.plan
	f.acks = p.QoS > 0 || p.Load == Publish
	f.copies = int64(p.receivers())
	f.seqs = make([]sequence, p.streams())
	switch p.Load {
	case FanOut:
		f.seqs = make([]sequence, p.sequences())
	case Shared:
		f.last = make([]uint64, p.sequences())
		f.stripes = make([]sync.Mutex, 64)
	case Publish:
		f.seqs = nil
	}
	f.ack = newRecorder(parts(), p.Open())
	f.stop = make(chan struct{})
	f.receipts.New = func() any {
		r := new(receipt)
		r.fn = r.done
		return r
	}
	receivers := p.Subscribers
	if p.Load == Request {
		receivers = p.Publishers
	}
	for i := range receivers {
		f.subs = append(f.subs, &receiver{f: f, index: i})
	}
	n := min(runtime.GOMAXPROCS(0), max(p.Publishers, p.Subscribers)) // in a loop, a worker without publishers has receivers
	for range n {
		f.workers = append(f.workers, &worker{f: f, wake: make(chan struct{}, 1)})
	}
	for i := range p.Publishers {
		w := f.workers[i%n]
		pub := &publisher{f: f, w: w, index: i, topics: f.topics(i)}
		w.pubs = append(w.pubs, pub)
		f.pubs = append(f.pubs, pub)
	}
}

// topics returns the topics that a publisher uses in turn.
func (f *flow) topics(pub int) []string {
	p := &f.plan
	all := make([]string, p.topicsPerPublisher())
	for t := range all {
		switch p.Load {
		case FanOut:
			all[t] = fmt.Sprintf("%s/all/%d", f.prefix, t)
		case Offline:
			all[t] = fmt.Sprintf("%s/to/%d", f.prefix, t)
		case FanIn, Request: // the receiver's (responder's) level comes first
			all[t] = fmt.Sprintf("%s/in/%d/%d/%d", f.prefix, pub%p.Subscribers, pub, t)
		default:
			all[t] = fmt.Sprintf("%s/%d/%d", f.prefix, pub, t)
		}
	}
	return all
}

// few is the maximum number of filters that a subscriber lists individually instead of using a wildcard.
const few = 16

// filters returns the filters of a subscriber or responder.
func (f *flow) filters(sub int) []string {
	p := &f.plan
	switch p.Load {
	case P2P:
		if p.Filter != "" {
			return p.filters(f.prefix, sub, p.topicsPerPublisher())
		}
		if p.Topics <= few {
			return f.pubs[sub].topics
		}
		return []string{fmt.Sprintf("%s/%d/+", f.prefix, sub)}
	case FanOut:
		if p.Topics <= few {
			return f.pubs[0].topics
		}
		return []string{f.prefix + "/all/+"}
	case FanIn, Request:
		return []string{fmt.Sprintf("%s/in/%d/+/+", f.prefix, sub)}
	case Shared:
		return []string{fmt.Sprintf("$share/bench/%s/+/+", f.prefix)}
	}
	return []string{fmt.Sprintf("%s/to/%d", f.prefix, sub)} // Offline
}

// connect opens all connections, receivers first, and subscribes.
func (f *flow) connect(ctx context.Context) error {
	run := ctx
	subs := f.plan.Subscribers
	conns, err := f.connectAll(ctx, subs+f.plan.Publishers, func(i int) role {
		r := f.role("p", i-subs)
		if i < subs {
			r = f.subscriber(i)
		} else if !f.plan.Open() {
			r.inflight = f.plan.Window
		}
		r.plain = f.plan.Load != Request
		return r
	}, func(ctx context.Context, i int, c Conn) error {
		if i < subs {
			h := f.responder(run, c)
			if f.plan.Load != Request {
				h = f.subs[i].handle
			}
			return subscribe(ctx, c, h, f.plan.QoS, f.filters(i)...)
		}
		f.pubs[i-subs].c = c
		if f.plan.Load != Request {
			return nil
		}
		var replies []string
		for _, t := range f.pubs[i-subs].topics {
			replies = append(replies, client.ResponseTopicV3(t))
		}
		if len(replies) > few {
			replies = []string{fmt.Sprintf("%s/in/%d/%d/+/response", f.prefix, (i-subs)%f.plan.Subscribers, i-subs)}
		}
		return subscribe(ctx, c, f.subs[i-subs].handle, f.plan.QoS, replies...)
	})
	f.conns = conns
	if err != nil || f.plan.Load != Offline {
		return err
	}
	// The sessions disconnect.
	f.closing.Store(true)
	err = Parallel(ctx, subs, 0, func(ctx context.Context, i int) error {
		defer conns[i].Close() //nolint:errcheck // it is already disconnected
		f.open.Add(-1)
		return conns[i].Disconnect(ctx)
	})
	f.closing.Store(false)
	if err == nil {
		f.conns = conns[subs:]
	}
	return err
}

// subscriber returns the role of subscriber or responder i.
func (f *flow) subscriber(i int) role {
	r := f.role("s", i)
	r.durable = f.plan.Load == Offline || f.plan.Durable
	r.blocking = f.plan.Load == Request // a responder may have to wait for its own client
	return r
}

// finish closes all connections and counts the faults of the run. No client is running when it returns. The parameter
// whole is true if the run was completed; only then do missing messages count as lost.
func (f *flow) finish(ctx context.Context, whole bool) {
	f.endLoops()
	faults := &f.res.Faults
	var unpromised uint64
	for _, p := range f.pubs {
		refused := p.refused.Load()
		failed := p.failed.Load()
		faults.Refused += refused
		faults.Failed += failed + p.unsent
		unpromised += refused + failed
		if f.plan.QoS > 0 && whole && f.Outage == nil {
			faults.Unacked += p.sent.Load() - min(p.acked.Load()+refused+failed, p.sent.Load())
		}
	}
	ended, cancel := context.WithCancel(ctx)
	defer cancel()
	if faults.Unacked > 0 { // a DISCONNECT would wait for them
		cancel()
	}
	f.closeAll(ended, f.conns)
	f.conns = nil
	for _, s := range f.subs {
		faults.Duplicated += s.duplicated.Load()
		faults.Reordered += s.reordered.Load()
		faults.Strays += s.strays.Load()
	}
	f.res.Whole = whole
	if whole {
		each := f.plan.topicsPerPublisher()
		streams := f.plan.streams()
		for i := range f.seqs {
			stream := i % streams
			p := f.pubs[stream/each]
			t := stream % each
			if f.plan.Load != Offline || t < f.returning() {
				faults.Lost += f.seqs[i].lost(p.promised(t))
			}
		}
		// Refused and abandoned messages do not count as lost.
		faults.Lost -= min(unpromised*uint64(max(f.plan.receivers(), 1)), faults.Lost)
	}
	f.ack.collect()
	f.res.Ack = f.ack.total
}
