package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/packet"
)

// Keeper stores results. It returns when they are on disk.
type Keeper func([]probe.Result) error

// Hub receives the results of agents.
type Hub struct {
	o     client.Options
	keep  Keeper
	log   *slog.Logger
	inbox chan *client.Received
	again time.Duration // delay between attempts to connect

	mu     sync.Mutex // guards the fields below
	allow  []string   // allowed locations, nil for all
	agents map[string]*agentRecord
	logged map[string]bool               // locations whose invalid messages were logged
	asked  map[requestKey]chan runAnswer // pending run requests
	c      *client.Client                // nil without a connection
}

// NewHub creates a hub that accepts results from the given locations and passes them to keep. If locations is nil, the
// hub accepts every agent that the broker lets in.
func NewHub(o client.Options, locations []string, keep Keeper, log *slog.Logger) *Hub {
	h := &Hub{
		o:      o,
		allow:  locations,
		keep:   keep,
		log:    log,
		inbox:  make(chan *client.Received, 1024),
		again:  beatEvery,
		agents: map[string]*agentRecord{},
		logged: map[string]bool{},
		asked:  map[requestKey]chan runAnswer{},
	}
	h.o.ClientID = probeid.Hub
	h.o.SessionExpiry = -1
	h.o.ManualAck = true
	h.o.Log = log
	return h
}

// Allow replaces the accepted locations; nil means all.
func (h *Hub) Allow(locations []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.allow = locations
	clear(h.logged)
	maps.DeleteFunc(h.agents, func(l string, _ *agentRecord) bool { return locations != nil && !slices.Contains(locations, l) })
}

func (h *Hub) allows(location string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.allow == nil || slices.Contains(h.allow, location)
}

// Run receives results until ctx ends. It reconnects after errors; the broker queues results in the meantime.
func (h *Hub) Run(ctx context.Context) {
	retry(ctx, h.again, h.serve, func(err error) {
		hint := ifTakenOver(err, "another monitor is also a hub on this broker: start it with --agent, or use another broker")
		h.log.Error("the hub has no connection to the agents' broker, its own probes continue", "err", err, "hint", hint,
			"again_in", h.again)
	})
}

// serve receives results until ctx or the connection ends.
func (h *Hub) serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	// Messages are acknowledged after their results are stored.
	result := func(m *client.Received) {
		select {
		case h.inbox <- m:
		case <-ctx.Done(): // the broker will send it again
		}
	}
	o := h.o
	o.OnMessage = func(m *client.Received) { // messages queued in the session before Subscribe was called
		if strings.HasSuffix(m.Topic, aboutResults) {
			result(m)
		} else {
			m.Ack()
		}
	}
	c, err := client.New(o)
	if err != nil {
		cancel()
		return fmt.Errorf("create the client for agents: %w", err)
	}
	defer c.Close() //nolint:errcheck // what is not acknowledged comes again
	var run sync.WaitGroup
	defer run.Wait()
	defer cancel()
	run.Go(func() { h.collect(ctx) })
	if err := c.Connect(ctx); err != nil {
		return fmt.Errorf("connect to the agents' broker: %w", err)
	}
	if _, err = c.Subscribe(ctx, result, client.Filter(root+"+"+aboutResults, packet.AtLeastOnce)); err == nil {
		_, err = c.Subscribe(ctx, h.beat, client.Filter(root+"+"+aboutAgent, packet.AtMostOnce))
	}
	if err == nil {
		err = h.subscribeMore(ctx, c)
	}
	if err == nil {
		err = c.Respond(ctx, client.Filter(root+"+"+aboutTime, packet.AtMostOnce), func(m *client.Received) *client.Message {
			b, err := json.Marshal(hubTime{m.At.UTC().Round(0), time.Now().UTC().Round(0)})
			if err != nil {
				return nil
			}
			return &client.Message{Payload: b}
		})
	}
	if err != nil {
		return fmt.Errorf("subscribe to the results of agents: %w", err)
	}
	h.use(c)
	defer h.use(nil)
	select {
	case <-ctx.Done():
		return nil
	case <-c.Done():
		return fmt.Errorf("the agents' broker: %w", c.Err())
	}
}

// batchWindow is how long to collect messages before storing them with one disk write.
const batchWindow = 100 * time.Millisecond

// collect stores received results in batches.
func (h *Hub) collect(ctx context.Context) {
	due := time.Tick(batchWindow)
	var some []*client.Received
	for {
		select {
		case m := <-h.inbox:
			if some = append(some, m); len(some) < cap(h.inbox) {
				continue
			}
		case <-due:
		case <-ctx.Done():
			h.store(some)
			return
		}
		if h.store(some) {
			some = some[:0]
		}
	}
}

// store saves the results contained in ms, and then acknowledges the messages. It returns false if saving failed, in
// which case the caller must retry.
func (h *Hub) store(ms []*client.Received) bool {
	var all []probe.Result
	for _, m := range ms {
		location := locationOf(m.Topic)
		rs, err := h.read(location, m.Payload)
		if err != nil {
			h.refuse(location, err)
			continue
		}
		all = append(all, rs...)
	}
	if len(all) > 0 {
		if err := h.keep(all); err != nil {
			h.log.Error("cannot store results of agents, trying again", "results", len(all), "err", err)
			return false
		}
	}
	for _, m := range ms {
		m.Ack()
	}
	return true
}

// maxValues limits the number of JSON values in a message from an agent. The largest valid result lists 100,000 silent
// devices.
const maxValues = 400_000

// decodeReport decodes a JSON message from an agent. Decoded values take far more memory than their text, so it first
// counts the commas to reject a message with too many values.
func decodeReport(payload []byte, v any) error {
	if bytes.Count(payload, []byte(",")) > maxValues {
		return fmt.Errorf("the message has over %d values", maxValues)
	}
	return json.Unmarshal(payload, v)
}

// read decodes the results of an agent. It ignores any location in the payload and uses the given location, which comes
// from the topic. Only the topic can be trusted, because the broker's access rules check it.
func (h *Hub) read(location string, b []byte) ([]probe.Result, error) {
	if !h.allows(location) {
		return nil, errors.New("the location is not accepted")
	}
	// A result takes far more memory than an empty element, so each is checked before the next is decoded.
	var elements []json.RawMessage
	if err := decodeReport(b, &elements); err != nil {
		return nil, fmt.Errorf("decode the results: %w", err)
	}
	var rs []probe.Result
	for _, element := range elements {
		var r probe.Result
		shipped := shippedResult{Result: &r}
		if err := json.Unmarshal(element, &shipped); err != nil {
			return nil, fmt.Errorf("decode the results: %w", err)
		}
		shipped.unpack()
		if r.Probe == "" || r.Scheduled.IsZero() || r.Scheduled.After(time.Now().Add(time.Hour)) {
			return nil, errors.New("a result has no probe name or an implausible time")
		}
		r.Location = location
		rs = append(rs, r)
	}
	return rs, nil
}

// refuse logs the first invalid message of a location.
func (h *Hub) refuse(location string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.logged[location] && len(h.logged) < 1000 {
		h.logged[location] = true
		h.log.Warn("invalid message from an agent ignored; further ones are not logged", "location", location, "err", err)
	}
}

// subscribeMore subscribes to the agents' probe lists and to their answers to run requests. A refusal is only logged,
// because access rules written for the first release may not allow these topics.
func (h *Hub) subscribeMore(ctx context.Context, c *client.Client) error {
	_, err := c.Subscribe(ctx, h.beat, client.Filter(root+"+"+aboutWork, packet.AtMostOnce))
	if err == nil || refused(err) {
		_, also := c.Subscribe(ctx, h.onRunAnswer, client.Filter(root+"+"+aboutRan, packet.AtMostOnce))
		err = errors.Join(err, also)
	}
	if refused(err) {
		h.log.Warn("the hub does not receive all reports of agents", "err", err,
			"hint", "allow the hub's user to publish and subscribe to "+root+"#")
		return nil
	}
	return err
}

// use sets the client for sending run requests to agents.
func (h *Hub) use(c *client.Client) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.c = c
}

// beat processes a report of an agent.
func (h *Hub) beat(m *client.Received) {
	location := locationOf(m.Topic)
	if !h.allows(location) {
		return
	}
	var b Beat
	var w workList
	isWorkList := strings.HasSuffix(m.Topic, aboutWork)
	var err error
	if isWorkList {
		err = decodeReport(m.Payload, &w)
	} else {
		err = json.Unmarshal(m.Payload, &b)
	}
	if err != nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.agents[location]
	if x == nil {
		if len(h.agents) >= 10_000 {
			return
		}
		x = &agentRecord{}
		h.agents[location] = x
	}
	if isWorkList {
		x.work = &w
		return
	}
	b.Location = location
	x.hear(m, b)
}

// Agents returns the last report of each agent, sorted by location.
func (h *Hub) Agents() (all []Beat) {
	for _, s := range h.Statuses() {
		all = append(all, s.Beat)
	}
	return all
}
