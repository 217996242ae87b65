package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// This file has the operation request, which sends a command and returns the device's response.

type requestIn struct {
	messageIn
	ResponseTopic string `json:"response_topic" use:"req" doc:"Topic on which the device responds."`
	Timeout       string `json:"timeout,omitempty" def:"10s" doc:"How long to wait for the response. At most 30m. The command expires then."`
}

// Response is a device's response to a request.
type Response struct {
	ID          string  `json:"id" doc:"Identifies the command in its outcomes."`
	Topic       string  `json:"topic"`
	Payload     *string `json:"payload,omitempty" doc:"The payload, if it is UTF-8."`
	Base64      []byte  `json:"payload_base64,omitempty" doc:"The payload in base64, if it is not UTF-8."`
	ContentType string  `json:"content_type,omitempty"`
	Took        float64 `json:"took_ms" doc:"Time from the command to the response, in milliseconds."`
}

// Text returns the payload, for a terminal.
func (r Response) Text() string {
	if r.Payload == nil {
		return base64.StdEncoding.EncodeToString(r.Base64) + "\n"
	}
	return strings.TrimSuffix(*r.Payload, "\n") + "\n"
}

// What has become of the command of a request that has failed. See Problem.Command.
const (
	notSent    = "not sent"
	mayHaveRun = "may have run"
)

// failedRequest returns the Problem of a request. fate is notSent or mayHaveRun.
func failedRequest(fate string, err error) Problem {
	p := ProblemOf(err, publishErrors()...)
	p.Command = fate
	p.Detail = fate + ": " + p.Detail
	return p
}

// requestOperation returns the row of request in the table of operations.
func requestOperation() Operation {
	o := Op("request", http.MethodPost, "/request", Operate,
		"Publish a command, and return the device's response. A failure says whether the command was not sent, or may have run.", request)
	o.Node = func(*Server, *http.Request) string { return "" } // the body decides; see nodeFor
	return o.With(Slow | ForUsers)
}

// exchange is one request.
type exchange struct {
	s        *Server
	command  broker.Message
	timeout  time.Duration
	audience *audience
	links    []string // the bridges and leaves that may pass the command on
}

func request(ctx context.Context, s *Server, in *requestIn) (out Response, err error) {
	s.conns.commands.Add(1)
	defer s.conns.commands.Add(-1)
	x, err := s.newExchange(ctx, in)
	if err != nil {
		return out, failedRequest(notSent, err)
	}
	isAnswered := false
	if node := s.nodeFor(ctx, in.ResponseTopic); node != "" {
		out, isAnswered, err = s.relayRequest(ctx, node, in)
	}
	if !isAnswered {
		out, err = x.run(ctx)
	}
	// The caller may have lost its rights meanwhile.
	if refusal := cmp.Or(checkCredential(ctx), s.mayRead(ctx, in.ResponseTopic)); refusal != nil {
		failure, _ := errors.AsType[Problem](err)
		return Response{}, failedRequest(cmp.Or(failure.Command, mayHaveRun), refusal)
	}
	return out, err
}

func (s *Server) mayRead(ctx context.Context, name string) error {
	return s.checkUse(ctx, "response_topic", snapshot.Use{Topic: name, Read: true})
}

// newExchange checks a request.
func (s *Server) newExchange(ctx context.Context, in *requestIn) (x exchange, err error) {
	x.s = s
	if x.timeout, err = parseWait("timeout", in.Timeout); err != nil {
		return x, err
	}
	if x.command, err = in.message(packet.AtLeastOnce); err != nil {
		return x, err
	}
	if err := topic.CheckName(in.ResponseTopic); err != nil {
		return x, BadRequest("response_topic: "+err.Error(), "")
	}
	if in.ResponseTopic == in.Topic {
		return x, BadRequest("response_topic: it is the topic of the command, which would be taken for the response", "")
	}
	m := &x.command
	m.ResponseTopic = in.ResponseTopic
	if m.Correlation == nil {
		m.Correlation = []byte(rand.Text())
	}
	if err := cmp.Or(s.mayPublish(ctx, m), s.mayRead(ctx, m.ResponseTopic)); err != nil {
		return x, err
	}
	x.audience, err = s.audienceOf(ctx, m.Topic, in.To)
	return x, err
}

// nodeFor returns the other node that handles the requests with a response topic, or "". One node has them all, so that
// it can tell whose a response without correlation data is.
func (s *Server) nodeFor(ctx context.Context, responseTopic string) string {
	if s.o.Nodes == nil {
		return ""
	}
	weight := func(node string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(node+"\x00"+responseTopic))) }
	all := append(s.o.Nodes.Reachable(), s.o.Nodes.Name)
	return s.OtherNode(ctx, slices.MaxFunc(all, func(a, b string) int { return cmp.Compare(weight(a), weight(b)) }))
}

// relayRequest lets another node run a request. isAnswered is false if that node has an earlier release.
func (s *Server) relayRequest(ctx context.Context, node string, in *requestIn) (out Response, isAnswered bool, _ error) {
	body, err := json.Marshal(in)
	if err != nil {
		return out, true, failedRequest(notSent, err)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, Prefix+"/request", http.NoBody)
	if err != nil {
		return out, true, failedRequest(notSent, err)
	}
	r.RemoteAddr = SenderOf(ctx).Address
	got := captured{header: http.Header{}}
	if err = s.relay(node, &got, r, body); err == nil && got.status == http.StatusNotFound {
		return out, false, nil
	}
	if err == nil {
		err = json.Unmarshal(got.body.Bytes(), &out)
	}
	if p, _ := errors.AsType[Problem](err); err != nil && p.Command == "" {
		err = failedRequest(mayHaveRun, err)
	}
	return out, true, err
}

// run sends the command when it has its turn, and waits for the response.
func (x *exchange) run(ctx context.Context) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, x.timeout)
	defer cancel()
	p, err := x.prepare()
	if err != nil {
		return Response{}, failedRequest(notSent, err)
	}
	t, err := x.s.responses.subscribe(ctx, x.s.o.Broker, x.command.ResponseTopic)
	if err != nil {
		return Response{}, failedRequest(notSent, err)
	}
	defer x.s.responses.leave(t)
	if t.awaitTurn(ctx, p) != nil {
		return Response{}, failedRequest(notSent, Problem{
			Status: http.StatusGatewayTimeout, Detail: "an earlier request has kept the response topic until the timeout",
			Hint: "without MQTT 5, requests with one response topic are sent one at a time; give each device its own",
		})
	}
	out, err := x.send(ctx, p)
	if failure, isProblem := errors.AsType[Problem](err); t.endTurn(p) > 0 && isProblem {
		failure.Hint = "a response without correlation data came while several requests waited; let the device repeat that data"
		return out, failure
	}
	return out, err
}

// prepare checks that the command has a recipient, and whether each recipient can repeat correlation data.
func (x *exchange) prepare() (*pendingRequest, error) {
	b := privileged.Of(x.s.o.Broker)
	all, err := b.Subscribers(x.command.Topic)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(client string) bool { return !x.mayExecute(client) })
	if absent := x.audience.absentees(all); absent != nil {
		return nil, Problem{Status: http.StatusConflict, Detail: fault.Quote(absent[0].Name) + " is no recipient: " + absent[0].Why}
	}
	if len(all) == 0 {
		return nil, Problem{
			Status: http.StatusConflict, Detail: "no client or bridge subscribes to " + fault.Quote(x.command.Topic),
			Hint: "is the device offline? A client that matches only through a filter such as # counts only if to names it",
		}
	}
	x.links = slices.DeleteFunc(slices.Clone(all), func(client string) bool { return !isLink(client) })
	if slices.ContainsFunc(all, x.audience.decides) { // a link that takes all topics is then unlikely to bring a response
		all = slices.DeleteFunc(all, func(client string) bool { return !x.audience.decides(client) })
	}
	isOld := func(client string) bool { return isLink(client) || b.VersionOf(client) != packet.V5 }
	return &pendingRequest{
		correlation: string(x.command.Correlation), isExclusive: slices.ContainsFunc(all, isOld), response: make(chan *broker.Message, 1),
	}, nil
}

// mayExecute reports whether a recipient may run the command or pass it on. A link may do so whatever its filter is.
func (x *exchange) mayExecute(client string) bool {
	return (isLink(client) && !x.audience.isExcepted(client)) || x.audience.decides(client)
}

func isLink(client string) bool {
	return strings.HasPrefix(client, broker.ForwardPrefix) || client == store.LeafID
}

// send publishes the command, and waits for the response until ctx ends.
func (x *exchange) send(ctx context.Context, p *pendingRequest) (Response, error) {
	deadline, _ := ctx.Deadline()
	m := x.command
	if left := uint32(time.Until(deadline)/time.Second) + 1; !m.HasExpiry || m.Expiry > left {
		m.Expiry = left
		m.HasExpiry = true
	}
	if err := ctx.Err(); err != nil {
		return Response{}, failedRequest(notSent, err)
	}
	began := time.Now()
	reach, err := privileged.Of(x.s.o.Broker).PublishAndCount(ctx, m, originOf(ctx, true))
	switch {
	case err != nil && (reach.ID == outcome.ID{} || errors.Is(err, store.ErrLedgerFull) || errors.Is(err, store.ErrTooLarge)):
		return Response{}, failedRequest(notSent, err)
	case err != nil && ctx.Err() == nil && !errors.Is(err, broker.ErrNotRetained):
		return Response{}, x.giveUp(ctx, reach.ID, err)
	}
	const firstLook = 100 * time.Millisecond // by then, a command that nobody can get has its outcomes
	for look := time.After(firstLook); ; {
		select {
		case response := <-p.response:
			return responseOf(reach.ID, response, time.Since(began)), nil
		case <-look:
			if now, err := x.audience.standingOf(ctx, reach.ID); err == nil && x.hasReachedNobody(&now) {
				return Response{}, x.giveUp(ctx, reach.ID, Problem{Status: http.StatusConflict, Detail: "no recipient can get the command"})
			}
		case <-ctx.Done():
			late := Problem{Status: http.StatusGatewayTimeout, Detail: fmt.Sprintf("no response has come within %v", x.timeout)}
			return Response{}, x.giveUp(ctx, reach.ID, late)
		}
	}
}

// hasReachedNobody reports whether it is certain that no recipient who may execute the command gets it.
func (x *exchange) hasReachedNobody(now *standing) bool {
	mayHaveIt := func(r outcome.Recipient) bool {
		isCertainMiss := r.State == outcome.Unmatched || (r.State == outcome.Dropped && !r.Uncertain)
		return !isCertainMiss && x.mayExecute(r.Client)
	}
	for _, link := range x.links { // a link has no outcomes while a node has an earlier release
		if !slices.ContainsFunc(now.rows, func(r outcome.Recipient) bool { return r.Client == link }) {
			return false
		}
	}
	return len(now.rows) > 0 && now.pruned == outcome.Counts{} && !slices.ContainsFunc(now.rows, mayHaveIt)
}

// giveUp withdraws a command, even if the caller has hung up, and says whether it may have run.
func (x *exchange) giveUp(ctx context.Context, id outcome.ID, why error) Problem {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), linkTime)
	defer cancel()
	_, err := privileged.Of(x.s.o.Broker).WithdrawTracked(ctx, outcome.Selection{ID: id}, false)
	var now standing
	if err == nil {
		now, err = x.audience.standingOf(ctx, id)
	}
	fate := mayHaveRun
	if err == nil && x.hasReachedNobody(&now) {
		fate = notSent
	}
	p := failedRequest(fate, why)
	p.ID = id.String()
	if listed := x.audience.listed(&now); len(listed) > 0 {
		p.Detail += "; " + listed[0].String()
	}
	return p
}

func responseOf(id outcome.ID, m *broker.Message, took time.Duration) Response {
	r := Response{ID: id.String(), Topic: m.Topic, ContentType: m.ContentType, Took: Milliseconds(took)}
	if utf8.Valid(m.Payload) {
		r.Payload = new(string(m.Payload))
	} else {
		r.Base64 = m.Payload
	}
	return r
}
