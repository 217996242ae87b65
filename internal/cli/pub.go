package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/uplink"
	"github.com/myelin-mqtt/myelin/packet"
)

func pubCommand(p Process) *cobra.Command { return newPublisher(p).command }

func newPublisher(p Process) *publisher {
	c := &cobra.Command{
		Use:   "pub",
		Short: "Publish messages",
		Long: "Publish one message, or one for each line of standard input, and wait until all are acknowledged.\n\n" +
			"Accepts the flags of mosquitto_pub, and more. -h is the host.",
		Example: "  myelin pub -t home/kitchen -m 21.5\n" +
			"  myelin pub -t home/kitchen -f reading.json -q 1 --content-type application/json\n" +
			"  myelin pub -t home/kitchen -l -q 1 < readings.txt\n" +
			"  myelin pub -t home/kitchen -s -r < reading.json\n" +
			"  myelin pub -t home/kitchen -n -r\n" +
			"  myelin pub -L mqtt://localhost/home/kitchen -m 21.5 -V 311\n" +
			"  myelin pub -t home/kitchen -m 21.5 -q 2 --json --repeat 3 --repeat-delay 0.1\n" +
			"  myelin pub -t home/kitchen -m 21.5 --message-expiry 60 --user-property unit=celsius\n" +
			"  myelin pub -h localhost -p 8883 --cafile ca.pem -u kitchen --password-file password -t home/kitchen -m 21.5",
	}
	x := &publisher{}
	g := NewGroup(c, "Message")
	g.Text(&x.message.Topic, "topic", "t", "`topic` to publish to, unless given in -L")
	Number(g, &x.message.QoS, 0, 2, "qos", "q", "quality of service")
	g.Toggle(&x.message.Retain, "retain", "r", "retain the message")
	x.source.register(c)
	NewGroup(c, "MQTT 5 message properties").messageProperties(&x.message, "")
	g = NewGroup(c, "Output and timeout")
	g.Toggle(&x.json, "json", "", "print one line of JSON for each acknowledgement")
	x.wait = 30 * time.Second
	g.Seconds(&x.wait, "wait", "W", "acknowledgement timeout, starting after the upload; 0: no limit")
	x.clientFlags = newClient(c, p, x.run)
	x.registerKeys(c)
	x.registerMosquitto(c)
	x.sinks = map[string]map[string]sink{"publish": messageSinks(&x.message)}
	return x
}

// inFlight is the number of unacknowledged messages at which pub stops reading its input.
const inFlight = 1000

// publisher is one run of `myelin pub`.
type publisher struct {
	*clientFlags
	message client.Message
	source  sourceFlags
	json    bool
	wait    time.Duration

	results chan result // never full: it has room for all outstanding messages
	limit   uplink.Limit
	waiting int // messages without an acknowledgement
	sent    int
	refused int
	first   error // the error of the first message that failed
}

// result is the result of publishing a message.
type result struct {
	receipt client.Receipt
	err     error
	took    time.Duration
}

func (x *publisher) run(ctx context.Context, f *clientFlags) error {
	m := &x.message
	if m.Topic = f.topicToPublish(m.Topic); m.Topic == "" {
		return misuse("use -t home/kitchen, or append the topic to the URL: -L mqtt://localhost/home/kitchen", "no topic to publish to")
	}
	if err := cmp.Or(x.source.check(f), checkTopic(m.Topic, "--topic")); err != nil {
		return err
	}
	o, err := f.options() // applies -D, which the message needs
	if err != nil {
		return err
	}
	o.QueueQoS0 = f.reconnect
	next, err := x.source.open(ctx, f.command.InOrStdin())
	if err != nil {
		return err
	}
	c, err := f.connect(ctx, o)
	if err != nil {
		return err
	}
	x.limit = f.waitLimit(c, x.wait)
	err = f.checkKey(x.message.Topic)
	if err == nil {
		err = x.publish(ctx, c, m, next)
	}
	if err != nil {
		f.leave(c)
	} else {
		err = cmp.Or(f.disconnect(c), x.failure())
	}
	return x.suggestReconnect(err)
}

// suggestReconnect extends the hint for a connection that was lost during -l, where mosquitto_pub connects again.
func (x *publisher) suggestReconnect(err error) error {
	flag := x.command.Flags().Lookup("reconnect")
	offered := flag != nil && !flag.Hidden
	h, ok := errors.AsType[*hinted](failed(err))
	if !ok || h.code != exitLost || !x.source.lines || x.reconnect || !offered {
		return err
	}
	return withCode(exitLost, err, h.hint+"; with --reconnect, pub reconnects and continues")
}

// publish sends the payloads from next as fast as the server accepts them, and waits for the acknowledgements.
func (x *publisher) publish(ctx context.Context, c *client.Client, m *client.Message, next func() ([]byte, error)) error {
	x.results = make(chan result, inFlight)
	payloads, stop := x.source.start(next)
	defer stop()
	silence := time.NewTimer(x.wait) // it counts only while acknowledgements are outstanding
	defer silence.Stop()
	var silentSince time.Time
	for payloads != nil || x.waiting > 0 {
		from := payloads
		if x.waiting == inFlight {
			from = nil
		}
		timeout := silence.C
		if x.waiting == 0 || x.wait == 0 {
			timeout = nil
		}
		select {
		case p, more := <-from:
			if p.err != nil {
				return p.err
			}
			if !more {
				payloads = nil
				continue
			}
			if x.waiting == 0 {
				silence.Reset(x.wait)
				silentSince = time.Now()
			}
			m.Payload = p.bytes
			if err := x.send(ctx, c, m); err != nil {
				return err
			}
		case r := <-x.results:
			if err := x.settle(m, r); err != nil {
				return err
			}
			silence.Reset(x.wait)
			silentSince = time.Now()
		case <-timeout:
			if left := x.limit.TimeLeft(silentSince); left > 0 {
				silence.Reset(left)
				continue
			}
			return fmt.Errorf("%d of %d messages were not acknowledged within %s: %w", x.waiting, x.sent, x.wait, context.DeadlineExceeded)
		case <-c.Done():
			return x.lost(m, whyClosed(c))
		case <-ctx.Done():
			return x.interrupted()
		}
	}
	return nil
}

func (x *publisher) send(ctx context.Context, c *client.Client, m *client.Message) error {
	ctx, cancel := afterUpload(ctx, x.limit)
	defer cancel()
	begin := time.Now()
	err := c.PublishAsync(ctx, m, func(r client.Receipt, err error) {
		x.results <- result{receipt: r, err: err, took: time.Since(begin)}
	})
	switch {
	case errors.Is(err, client.ErrClosed):
		return x.lost(m, whyClosed(c))
	case errors.Is(err, context.Canceled):
		return x.interrupted()
	case err != nil:
		return fmt.Errorf("publish: %w", err)
	}
	x.sent++
	x.waiting++
	return nil
}

// settle records the result of one message, and prints it if --json is set. A rejected message is only counted, so that
// publishing continues. settle fails only if it cannot write to standard output.
func (x *publisher) settle(m *client.Message, r result) error {
	x.waiting--
	if r.err != nil {
		x.refused++
		x.first = cmp.Or(x.first, r.err)
	}
	if !x.json {
		return nil
	}
	line := ackLine{
		Topic: m.Topic, QoS: m.QoS, ID: r.receipt.PacketID, Code: r.receipt.Code,
		Reason: cmp.Or(r.receipt.Reason, r.receipt.Code.String()), MS: thousandths(r.took),
	}
	if r.err != nil {
		line.Error = r.err.Error()
	}
	return json.NewEncoder(phrase.Escaping(x.out)).Encode(line)
}

// ackLine is one line of --json.
type ackLine struct {
	Topic  string        `json:"topic"`
	QoS    packet.QoS    `json:"qos"`
	ID     uint16        `json:"id,omitempty"`
	Code   packet.Reason `json:"code"`
	Reason string        `json:"reason"`
	MS     float64       `json:"ms"`
	Error  string        `json:"error,omitempty"`
}

// lost is called when the client ends before publishing is complete. It records the results that have already arrived,
// and then returns the error that it was given.
func (x *publisher) lost(m *client.Message, why error) error {
	for len(x.results) > 0 {
		if err := x.settle(m, <-x.results); err != nil {
			return err
		}
	}
	return why
}

func (x *publisher) interrupted() error {
	return fmt.Errorf("interrupted, %d of %d messages were not acknowledged: %w", x.waiting, x.sent, context.Canceled)
}

// failure returns the error of the first message that the server rejected.
func (x *publisher) failure() error {
	if x.first == nil {
		return nil
	}
	if x.sent == 1 {
		return fmt.Errorf("publish: %w", x.first)
	}
	return fmt.Errorf("publish: %d of %d messages failed; first error: %w", x.refused, x.sent, x.first)
}
