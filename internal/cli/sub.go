package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/tools/jq"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
	"github.com/myelin-mqtt/myelin/internal/tools/watch"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// sub holds the flags of `myelin sub`.
type sub struct {
	topics, drop         []string
	qos                  packet.QoS
	noLocal, asPublished bool
	retainHandling       string

	count   int
	wait    time.Duration
	justSub bool

	selection
	removeRetained bool
	user, dropUser []packet.UserProperty
	id             uint32 // Subscription Identifier; 0: the client chooses it

	print printFlags

	watch    bool
	sort     string
	interval time.Duration
	rows     int
}

func subCommand(p Process) *cobra.Command { return newSubscriber(p).command }

func newSubscriber(p Process) *clientFlags {
	s := &sub{}
	c := &cobra.Command{
		Use:   "sub",
		Short: "Subscribe and print messages",
		Long: "Subscribe to topics and print the messages, until -C, -W or a signal stops the command.\n" +
			"If the connection is lost, the command reconnects and resubscribes. If the first connection fails, it exits.\n\n" +
			"QoS 1 and 2 messages are acknowledged after they are printed. If the output is closed, the rest are redelivered to a\n" +
			"client with -c and -i.\n" +
			"Exit code 0: done; 27: the -W timeout expired before -C messages arrived.",
		Example: "  myelin sub -t 'home/+/temperature' -v\n" +
			"  myelin sub -t 'home/#' -T 'home/door/#' -q 1\n" +
			"  myelin sub -t home/door -C 1 -W 10\n" +
			"  myelin sub -L mqtt://localhost/home/door -C 1\n" +
			"  myelin sub -t 'home/#' -F '@H:@M:@S %t %p'\n" +
			"  myelin sub -t 'home/#' --json\n" +
			"  myelin sub -t 'home/#' --jq 'select(.payload.t > 20) | .topic'\n" +
			"  myelin sub -t 'home/#' --watch --sort rate\n" +
			"  myelin sub -t '$share/workers/jobs' -q 1\n" +
			"  myelin sub -t 'home/#' -q 1 -c -i recorder -E\n" +
			"  myelin sub -t 'old/#' --retained-only --remove-retained",
	}
	s.register(c)
	f := newClient(c, p, s.run)
	f.registerKeys(c)
	f.registerMosquitto(c)
	f.reconnect = true
	NewGroup(c, "Server").add(boolValue(&f.reconnect, false), "no-reconnect", "",
		"exit with code 7 when the connection is lost, instead of reconnecting")
	f.sinks = map[string]map[string]sink{
		"subscribe":   {"user-property": userSink(&s.user), "subscription-identifier": numberSink(&s.id, 268_435_455)},
		"unsubscribe": {"user-property": userSink(&s.dropUser)},
	}
	return f
}

func (s *sub) register(c *cobra.Command) {
	g := NewGroup(c, "Subscriptions")
	List(g, &s.topics, "filter", parseFilter, "topic", "t", "topic filter, such as home/+/door or home/#; can be repeated")
	Number(g, &s.qos, 0, 2, "qos", "q", "maximum QoS to receive")
	List(g, &s.drop, "filter", parseFilter, "unsubscribe", "U", "remove this subscription from the session; can be repeated")
	g.Toggle(&s.noLocal, "no-local", "", "do not receive this client's own messages (MQTT 5)")
	g.Toggle(&s.asPublished, "retain-as-published", "", "keep the retain flag as published (MQTT 5)")
	g.Choice(&s.retainHandling, []string{"always", "new", "never"}, "retain-handling", "",
		"when retained messages are sent: on every subscribe, for new subscriptions only, or never (MQTT 5)")

	g = NewGroup(c, "Message selection")
	List(g, &s.without, "filter", parsePlainFilter, "filter-out", "T", "ignore messages that match this filter; can be repeated")
	g.Toggle(&s.fresh, "no-retained", "R", "ignore retained messages")
	g.Toggle(&s.retainedOnly, "retained-only", "", "print only retained messages, and exit at the first non-retained message")
	g.Toggle(&s.removeRetained, "remove-retained", "", "delete the retained messages received, except those matching -T")
	s.share = 100
	g.add(&value{
		kind: "percent",
		set: func(text string) error {
			n, err := strconv.ParseFloat(text, 64)
			if err != nil || !(n > 0 && n <= 100) {
				return Expected("a number above 0 and up to 100", text)
			}
			s.share = n
			return nil
		},
		show: func() string { return strconv.FormatFloat(s.share, 'g', -1, 64) },
	}, "random-filter", "", "print only this percentage of the messages, chosen at random")
	Number(g, &s.count, 1, min(1<<53, math.MaxInt), "count", "C", "exit after this many messages")
	g.Seconds(&s.wait, "wait", "W", "exit after this time, with exit code 27")
	g.Toggle(&s.justSub, "exit-after-subscribe", "E", "exit after the subscriptions are acknowledged")
	g.Exclude("no-retained", "retained-only")

	s.print.register(c)

	g = NewGroup(c, "Table")
	g.Toggle(&s.watch, "watch", "", "show a table of topics with their last value, age, count and rate, updated in place on a terminal")
	s.sort = "topic"
	s.interval = time.Second
	s.rows = 1000
	g.Choice(&s.sort, []string{"topic", "rate"}, "sort", "", "sort order of the table")
	g.Seconds(&s.interval, "interval", "", "table refresh interval")
	Number(g, &s.rows, 1, 100_000, "topics", "", "maximum number of topics in the table; the rest are counted together")
	g.excludeEach("watch", "verbose", "format", "json", "hex", "no-newline", "raw")
}

func parseFilter(s string) (string, error) {
	_, err := topic.ParseFilter(s)
	return s, err
}

// parsePlainFilter accepts topic filters without a shared subscription.
func parsePlainFilter(s string) (string, error) {
	f, err := topic.ParseFilter(s)
	if err == nil && f.Shared() {
		err = Expected("a filter without $share", s)
	}
	return s, err
}

// check returns an error for flags that contradict each other.
func (s *sub) check(f *clientFlags) error {
	if len(s.topics) == 0 && len(s.drop) == 0 && !f.keepSession {
		return misuse("specify one with -t, such as -t 'home/#'", "no topic to subscribe to")
	}
	if v := f.direct.Version; v != 0 && v != packet.V5 {
		for _, n := range []string{"no-local", "retain-as-published", "retain-handling"} {
			if f.has(n) {
				return misuse("omit it, or use -V 5", "--%s: needs MQTT 5", n)
			}
		}
	}
	for _, t := range s.topics {
		if x, err := topic.ParseFilter(t); err == nil && x.Shared() && s.noLocal {
			return misuse("remove one of them", "--no-local: not allowed with the shared subscription %s", t)
		}
	}
	WarnIgnored(f.command, !s.watch, "without --watch", "sort", "interval", "topics")
	WarnIgnored(f.command, s.watch, "with --watch", "remove-retained")
	if s.interval < 10*time.Millisecond {
		return misuse("use a longer interval, such as 1", "--interval: must be at least 0.01 seconds")
	}
	return nil
}

// Reasons why `myelin sub` ends by itself.
var (
	errTimeUp     = errors.New("time is up")
	errSubscribed = errors.New("subscribed")
)

func (s *sub) run(ctx context.Context, f *clientFlags) error {
	if t := f.urlTopic(); t != "" {
		if _, err := parseFilter(t); err != nil {
			return misuse("the topic follows the first / in the URL", "--url: %v", err)
		}
		s.topics = append(s.topics, t)
	}
	o, err := f.options()
	if err != nil {
		return err
	}
	o.MaxFilters = 8 // AWS IoT accepts no more in one SUBSCRIBE
	if err := s.check(f); err != nil {
		return err
	}
	printer, filter, err := s.print.printer(f)
	if err != nil {
		return err
	}
	handlers, letGo := context.WithCancel(ctx)
	defer letGo()
	in := newIntake()
	o.ManualAck = true
	o.SubscribeUser = s.user
	o.UnsubscribeUser = s.dropUser
	o.OnMessage = in.handler(handlers) // queued messages of the session
	work, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	reportReconnects(&o, f.messages, stop)
	c, err := f.connect(ctx, o)
	if err != nil {
		return err
	}
	defer watchReader(f.out.to, stop)()
	work, cancel := within(work, s.wait)
	defer cancel()
	// Messages may arrive before the subscriptions are acknowledged. They must be received, so that the acknowledgement
	// can arrive.
	var asking sync.WaitGroup
	asking.Go(func() {
		if err := s.subscribe(work, c, in.handler(handlers)); err != nil {
			stop(err)
		} else if s.justSub {
			stop(errSubscribed)
		}
	})
	count, err := s.listen(work, f, c, stop, in, printer, filter)
	stop(err)
	letGo()
	asking.Wait()
	byeErr := f.disconnect(c)
	if err = s.verdict(ctx, err, c, count); err == nil && s.removeRetained {
		err = byeErr // the removals were not acknowledged
	}
	return err
}

// reportReconnects makes the client print a line to w when its connection breaks, and when it is restored. If the
// server refuses a reconnection, the stop function is called.
func reportReconnects(o *client.Options, w io.Writer, stop context.CancelCauseFunc) {
	next := o.OnState
	broken := false
	o.OnState = func(e client.StateEvent) {
		if next != nil {
			next(e)
		}
		var refused *client.ReasonError
		switch {
		case e.State == client.Connected && broken:
			broken = false
			fmt.Fprintln(w, "myelin: reconnected")
		case e.State != client.Waiting:
		case errors.As(e.Err, &refused) && refused.Permanent(), refusedByAPI(e.Err):
			stop(e.Err)
		case !broken:
			broken = true
			fmt.Fprintf(w, "myelin: warning: connection lost (%s), reconnecting; use --no-reconnect to exit instead\n",
				show.Clean(fmt.Sprint(e.Err)))
		}
	}
}

// watchReader polls out and calls stop once the reader has closed the pipe, as in `sub | head`. Waiting for a write to
// fail is not enough, because another message may never arrive. The returned function ends the polling.
func watchReader(out io.Writer, stop context.CancelCauseFunc) (end func()) {
	file, ok := out.(*os.File)
	if !ok {
		return func() {}
	}
	return background.Start(context.Background(), func(ctx context.Context) {
		for range clock.Ticks(ctx.Done(), 200*time.Millisecond) {
			if readerGone(file) {
				stop(errPipe)
				return
			}
		}
	})
}

// subscribe subscribes to the -t filters, and then unsubscribes from the -U filters.
func (s *sub) subscribe(ctx context.Context, c *client.Client, h client.Handler) error {
	var subs []client.Subscription
	handling := map[string]byte{"": 0, "always": 0, "new": 1, "never": 2}[s.retainHandling]
	for _, t := range s.topics {
		subs = append(subs, client.Subscription{
			Filter: t, QoS: s.qos, NoLocal: s.noLocal, RetainAsPublished: s.asPublished, RetainHandling: handling, ID: s.id,
		})
	}
	if len(subs) > 0 {
		if _, err := c.Subscribe(ctx, h, subs...); err != nil {
			return err
		}
	}
	if len(s.drop) > 0 {
		return c.Unsubscribe(ctx, s.drop...)
	}
	return nil
}

// listen prints messages, or draws the --watch table, until the command ends. It returns the number of messages shown.
func (s *sub) listen(
	ctx context.Context, f *clientFlags, c *client.Client, stop context.CancelCauseFunc, in intake, p show.Printer, filter *jq.Filter,
) (int, error) {
	if s.watch {
		w := &watcher{
			out:      f.out,
			size:     screenOf(f.out.to, f.process.Env),
			interval: s.interval,
			topics:   s.rows,
			show:     p,
			filter:   filter,
			sel:      s.selection,
			limit:    s.count,
			warn:     f.warn,
			ack:      (*client.Received).Ack,
			view: watch.View{
				Bold:  colour(f.out.to, f.process.Env),
				Order: map[string]watch.Order{"topic": watch.ByTopic, "rate": watch.ByRate}[s.sort],
			},
		}
		err := w.run(ctx, in, c.Done())
		return w.count, err
	}
	r := &receiver{out: f.out, warn: f.warn, show: p, filter: filter, sel: s.selection, limit: s.count, ack: (*client.Received).Ack}
	if s.removeRetained {
		r.remove = func(ctx context.Context, topic string) error {
			return c.PublishAsync(ctx, &client.Message{
				Topic:  topic,
				Retain: true,
				QoS:    packet.AtLeastOnce,
			}, func(_ client.Receipt, err error) {
				if err != nil && ctx.Err() == nil {
					stop(fmt.Errorf("remove the retained message on %s: %w", show.Clean(topic), err))
				}
			})
		}
	}
	err := r.run(ctx, in, c.Done())
	return r.printed, err
}

// verdict translates err, the reason why listening stopped, into the command's result. A normal end gives nil.
func (s *sub) verdict(ctx context.Context, err error, c *client.Client, count int) error {
	switch {
	case err == nil || errors.Is(err, errSubscribed):
		return nil
	case errors.Is(err, errTimeUp):
		what := fmt.Sprintf("timed out after %s, %d messages arrived", s.wait, count)
		if s.count > 0 {
			what = fmt.Sprintf("timed out after %s, %d of %d messages arrived", s.wait, count, s.count)
		}
		return withCode(exitTimeout, errors.New(what), "")
	case errors.Is(err, errEnded):
		return whyClosed(c)
	case ctx.Err() != nil && s.count == 0 && !s.retainedOnly:
		return nil // a signal is the normal end
	case ctx.Err() != nil:
		return withCode(exitInterrupted, fmt.Errorf("interrupted, %d messages arrived", count), "")
	}
	return err
}
