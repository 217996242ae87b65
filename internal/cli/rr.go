package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/uplink"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// rr holds the flags of `myelin rr`, which sends requests, measures round trips, or answers requests.
type rr struct {
	message  client.Message
	source   sourceFlags
	response string
	count    int
	wait     time.Duration
	print    printFlags
	fresh    bool

	latency  bool
	interval time.Duration

	command string
	echo    bool

	persistent bool // the session outlives the connection
}

func rrCommand(p Process) *cobra.Command {
	x := &rr{}
	c := &cobra.Command{
		Use:   "rr",
		Short: "Send a request and print the response, or respond to requests",
		Long: "Send a request and print the response, measure response times, or respond to requests.\n\n" +
			"With MQTT 5 the request contains a response topic and correlation data. With MQTT 3.1.1 the response is expected on the\n" +
			"request topic followed by /response, or on the -e topic.\n" +
			"On the -e topic, a message without correlation data also counts as a response, unless it is retained.\n" +
			"With MQTT 5, the request expires with the -W timeout, and with -q 1 it fails at once without a subscriber.\n" +
			"Exit code 27: a response did not arrive within the -W timeout, but the request may have run. Exit code 4: it was not sent.",
		Example: "  myelin rr -t calc/add -m '1 2'\n" +
			"  myelin rr -t calc/add -l < sums.txt\n" +
			"  myelin rr -t lights/all -m state -e lights/answers -C 3 -W 5\n" +
			"  myelin rr -t calc/add -m '1 2' --json\n" +
			"  myelin rr -t calc/add --latency --count 1000\n" +
			"  myelin rr -t calc/add --latency --interval 0.5 --count 20 --json\n" +
			"  myelin rr -t calc/add --serve 'read a b; echo $((a + b))'\n" +
			"  myelin rr -t 'echo/#' --echo",
	}
	x.register(c)
	f := newClient(c, p, x.run)
	f.registerKeys(c)
	f.registerMosquitto(c)
	f.sinks = map[string]map[string]sink{"publish": messageSinks(&x.message)}
	return c
}

func (x *rr) register(c *cobra.Command) {
	m := &x.message
	g := NewGroup(c, "Message")
	g.Text(&m.Topic, "topic", "t", "request `topic`, or a filter for the requests to answer")
	Number(g, &m.QoS, 0, 2, "qos", "q", "quality of service")
	x.source.register(c)

	g = NewGroup(c, "Responses")
	g.Text(&x.response, "response", "e",
		"response `topic` (default: unique to this client, or below the request topic with MQTT 3.1.1 or --keys)")
	Number(g, &x.count, 1, min(1<<31, math.MaxInt), "count", "C",
		"responses per request (default 1), or number of requests with --latency (default 100)")
	g.Toggle(&x.fresh, "no-retained", "R", "ignore retained messages")
	x.wait = 10 * time.Second
	g.Seconds(&x.wait, "wait", "W", "timeout for the responses to a request, or for the --serve command; 0: no limit")

	g = NewGroup(c, "Latency and responder modes")
	g.Toggle(&x.latency, "latency", "", "send requests sequentially and measure response times")
	g.Seconds(&x.interval, "interval", "", "time between requests; 0: send the next one after each response")
	g.Text(&x.command, "serve", "",
		"respond with the output of this shell `command`, minus the final newline; the request is on standard input and its topic in "+
			"REQUEST_TOPIC")
	g.Toggle(&x.echo, "echo", "", "answer each request with its own payload")
	for _, n := range []string{"message", "file", "stdin-line", "stdin-file", "null-message", "response", "count", "interval"} {
		g.Exclude("serve", n)
		g.Exclude("echo", n)
	}
	g.Exclude("serve", "echo", "latency")
	g.Exclude("latency", "stdin-line")

	x.print.register(c)

	g = NewGroup(c, "MQTT 5 properties of the request")
	g.Text(&m.ContentType, "content-type", "", "content `type` of the payload, such as application/json")
	List(g, &m.User, "NAME=VALUE", parseUser, "user-property", "", "user property; can be repeated")
}

func (x *rr) run(ctx context.Context, f *clientFlags) error {
	m := &x.message
	if m.Topic = f.topicToPublish(m.Topic); m.Topic == "" {
		return misuse("specify one with -t", "no topic for the requests")
	}
	if x.command != "" || x.echo {
		ofRequests := []string{"repeat", "repeat-delay", "no-retained", "content-type", "user-property"}
		WarnIgnored(f.command, true, "with --serve or --echo", append(ofRequests, flagsInGroups(f.command, "Output")...)...)
		WarnIgnored(f.command, x.echo, "with --echo", "wait")
		return x.answer(ctx, f)
	}
	if err := x.check(f); err != nil {
		return err
	}
	s, filter, err := x.print.printer(f)
	if err != nil {
		return err
	}
	o, err := f.options() // applies -D, which the message needs
	if err != nil {
		return err
	}
	x.persistent = o.SessionExpiry != 0
	next, err := x.source.open(ctx, f.command.InOrStdin())
	if err != nil {
		return err
	}
	c, err := f.connect(ctx, o)
	if err != nil {
		return err
	}
	printer := &receiver{show: s, filter: filter}
	if err = x.encryptAnswers(f, c); err == nil {
		err = x.ask(ctx, f, c, m, next, printer)
	}
	if err != nil {
		f.leave(c) // waiting for a reconnect could send a failed request again
		return err
	}
	return f.disconnect(c)
}

// encryptAnswers returns an error if --keys is set but requests or answers would not be encrypted. With MQTT 5, it
// first chooses a response topic if the user gave none. It chooses a subtopic of the request topic, so that one
// encryption key can cover both topics.
func (x *rr) encryptAnswers(f *clientFlags, c *client.Client) error {
	if f.device == nil {
		return nil
	}
	if s, _ := c.Session(); x.response == "" && s.Version == packet.V5 {
		x.response = client.ResponseTopicV3(x.message.Topic) + "/" + hex.EncodeToString(random(8))
	}
	return cmp.Or(f.checkKey(x.message.Topic), f.checkKey(cmp.Or(x.response, x.message.Topic)))
}

// check returns an error for flags that contradict each other.
func (x *rr) check(f *clientFlags) error {
	WarnIgnored(f.command, x.latency, "with --latency, which takes --count and --interval", "repeat", "repeat-delay")
	if x.latency {
		for _, n := range []string{"format", "jq", "hex", "verbose"} {
			if f.has(n) {
				return misuse("use --json for machine-readable statistics", "--%s: --latency prints statistics, not responses", n)
			}
		}
		if !f.has("message") && x.source.file == "" && !x.source.stdin {
			x.source.null = true
		}
	} else if f.has("interval") {
		return misuse("add --latency, or see --repeat and --repeat-delay", "--interval: there is nothing to measure")
	}
	if x.response != "" {
		if err := topic.CheckName(x.response); err != nil {
			return misuse("use a topic without + or #", "--response: %v", err)
		}
	}
	return cmp.Or(x.source.check(f), checkTopic(x.message.Topic, "--topic"))
}

// ask sends the requests, one after the other.
func (x *rr) ask(
	ctx context.Context, f *clientFlags, c *client.Client, m *client.Message, next func() ([]byte, error), printer *receiver,
) error {
	a := &asker{c: c, limit: f.waitLimit(c, x.wait), response: x.response, answers: max(x.count, 1), fresh: x.fresh}
	if x.latency {
		a.answers = 1
	}
	if err := a.prepare(ctx, m); err != nil {
		return err
	}
	// A resumed session may have had a subscription to a topic that is not generated, and a server does not tell.
	if s, _ := c.Session(); a.in != nil && x.persistent && (!s.Connack.SessionPresent || (x.response == "" && a.v5)) {
		defer a.unsubscribe()
	}
	if x.latency {
		payload, err := next()
		if err != nil {
			return err
		}
		m.Payload = payload
		return x.measure(ctx, f, a, m)
	}
	payloads, stop := x.source.start(next)
	defer stop()
	for {
		select {
		case p, more := <-payloads:
			if !more || p.err != nil {
				return p.err
			}
			m.Payload = p.bytes
			err := a.ask(ctx, m, func(answer *client.Received) error {
				b, err := printer.append(ctx, nil, answer)
				if err != nil {
					return fmt.Errorf("print the response: %w", err)
				}
				_, err = f.out.Write(b)
				return err
			})
			if err != nil {
				return err
			}
		case <-c.Done():
			return whyClosed(a.c)
		case <-ctx.Done():
			return errInterrupted()
		}
	}
}

// asker sends requests and waits for their answers. For several answers, or a response topic given by the user, it
// collects them with a subscription of its own.
type asker struct {
	c        *client.Client
	limit    uplink.Limit
	response string
	answers  int  // for each request
	fresh    bool // ignore retained messages

	in      intake // nil: Client.Request returns the only answer
	v5      bool
	ignored int // messages on the response topic that did not answer the last request
}

// prepare subscribes to the response topic. It does nothing if the subscription of Client.Request is enough.
func (a *asker) prepare(ctx context.Context, m *client.Message) error {
	if a.response == "" && a.answers == 1 {
		return nil
	}
	s, _ := a.c.Session()
	a.v5 = s.Version == packet.V5
	switch {
	case a.response != "":
	case a.v5:
		a.response = "myelin/rr/" + hex.EncodeToString(random(8))
	default:
		a.response = client.ResponseTopicV3(m.Topic)
	}
	a.in = newIntake()
	_, err := a.c.Subscribe(ctx, a.in.handler(ctx), client.Filter(a.response, m.QoS))
	return err
}

// unsubscribe removes the subscription of prepare, which would stay in a persistent session.
func (a *asker) unsubscribe() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = a.c.Unsubscribe(ctx, a.response) // the command has its result
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// ask sends a request, and calls answer for each answer.
func (a *asker) ask(ctx context.Context, m *client.Message, answer func(*client.Received) error) error {
	patient, cancel := afterUpload(ctx, a.limit)
	defer cancel()
	if a.limit.Timeout > 0 {
		patient = expiring{patient, time.Now().Add(a.limit.Timeout)}
	}
	n, err := a.exchange(patient, m, answer)
	var refused *client.ReasonError
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return errInterrupted()
	case errors.Is(err, client.ErrExpired), patient.Err() != nil && errors.Is(err, context.DeadlineExceeded):
		if errors.Is(err, client.ErrNotSent) {
			err = fmt.Errorf("the request to %s was not sent within %s: %w", m.Topic, a.limit.Timeout, errTimeUp)
			return withCode(exitNoConnection, err, "it will not run, so it is safe to repeat; -d shows what the client is waiting for")
		}
		what := fmt.Sprintf("no response to a request to %s within %s", m.Topic, a.limit.Timeout)
		if n > 0 {
			what = fmt.Sprintf("%d of %d responses to a request to %s within %s", n, a.answers, m.Topic, a.limit.Timeout)
		}
		return withCode(exitTimeout, fmt.Errorf("%s: %w", what, errTimeUp), a.timeoutHint(m))
	case errors.As(err, &refused) && refused.Code == packet.NoMatchingSubscribers:
		return withCode(exitPublish, fmt.Errorf("no client subscribes to %s: %w", m.Topic, err), noAnswerHint(m))
	}
	return err
}

// expiring gives a context the deadline at which a request expires. An upload may keep the context alive for longer.
type expiring struct {
	context.Context
	deadline time.Time
}

func (c expiring) Deadline() (time.Time, bool) { return c.deadline, true }

func errInterrupted() error {
	return withCode(exitInterrupted, errors.New("interrupted before all responses arrived"), "")
}

func (a *asker) timeoutHint(m *client.Message) string {
	switch {
	case a.ignored > 0:
		return fmt.Sprintf("ignored %s on %s: retained, or with the correlation data of a different request",
			phrase.Count(a.ignored, "message"), a.response)
	case a.in == nil:
		return noAnswerHint(m) + ". For responses on a fixed topic, or without correlation data, specify a topic with -e"
	}
	return noAnswerHint(m)
}

func noAnswerHint(m *client.Message) string {
	return "check that a responder is running, or start one with `myelin rr -t " + m.Topic + " --echo`"
}

func (a *asker) exchange(ctx context.Context, m *client.Message, answer func(*client.Received) error) (n int, err error) {
	if a.in == nil {
		r, err := a.c.Request(ctx, m)
		if err != nil {
			return 0, err
		}
		return 1, answer(r)
	}
	for len(a.in) > 0 { // answers that arrived too late
		<-a.in
	}
	a.ignored = 0
	request := *m
	request.ResponseTopic = a.response
	if a.v5 {
		request.Correlation = random(8)
	}
	pending, cancel := context.WithCancelCause(ctx)
	var failure error
	var requesting sync.WaitGroup
	requesting.Go(func() {
		if _, failure = a.c.Request(pending, &request); failure != nil {
			cancel(failure)
		}
	})
	defer requesting.Wait()
	defer cancel(nil)
	for n < a.answers {
		select {
		case r := <-a.in:
			if !a.isAnswer(r, &request) {
				a.ignored++
				continue
			}
			if err := answer(r); err != nil {
				return n, err
			}
			n++
		case <-a.c.Done():
			return n, whyClosed(a.c)
		case <-pending.Done():
			requesting.Wait()
			return n, cmp.Or(failure, context.Cause(ctx))
		}
	}
	return n, nil
}

// isAnswer reports whether a message on the response topic answers the request. Most devices return no correlation
// data. Their retained message answers an earlier request.
func (a *asker) isAnswer(r *client.Received, request *client.Message) bool {
	if len(r.Correlation) == 0 {
		return !r.Retain
	}
	return string(r.Correlation) == string(request.Correlation) && !(a.fresh && r.Retain)
}
