package auth

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/follow"
	"github.com/myelin-mqtt/myelin/internal/base/poster"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/packet"
)

// ServiceOptions configure the HTTP service.
type ServiceOptions struct {
	// URL of the service. It gets a POST request for each client, see docs/tasks/authentication.md.
	URL string `key:"url" check:"web"`
	// Form of the requests and answers: `myelin`, or `home-assistant` for the Supervisor's check of Home Assistant's
	// users, who may then use all topics.
	Protocol string `key:"protocol" default:"myelin" words:"myelin home-assistant"`
	// File with a token that is sent as `Authorization: Bearer`, or as the Supervisor expects it. Empty: none.
	TokenFile string `key:"token_file,file"`
	// Longest time for a request. After it the client is told to try again (MQTT 5: reason code 0x88).
	Timeout time.Duration `key:"timeout" default:"3s" range:"10ms..1m"`
	// Number of simultaneous requests. Four times as many clients may wait; further clients are told that the server is
	// busy.
	Requests int `key:"requests" default:"32" range:"1..10000"`
	// Longest time for which an answer is cached, if the service allows caching. 0: never.
	Cache time.Duration `key:"cache" default:"5m" range:"0..24h"`
}

// service is the method that asks an HTTP service.
type service struct {
	o       ServiceOptions
	log     *slog.Logger
	web     *httpRequests
	files   follow.Files // the token file, if any
	bearer  atomic.Value // string: the token
	cache   *cache[answer]
	breaker breaker

	jobs    atomic.Int64  // running and waiting
	running chan struct{} // holds an element for each running job
}

// serviceRequest is the body of a request. docs/tasks/authentication.md describes it.
type serviceRequest struct {
	Username    string `json:"username"`
	Password    string `json:"password"`
	ClientID    string `json:"client_id"`
	Address     string `json:"address"`
	Listener    string `json:"listener"`
	Protocol    string `json:"protocol"`
	Certificate bool   `json:"certificate"` // the user name comes from a certificate
}

// serviceAnswer is the body of the answer.
type serviceAnswer struct {
	Allow    *bool           `json:"allow"`
	Username string          `json:"username"`
	Rules    json.RawMessage `json:"rules"`
	Roles    []string        `json:"roles"`
	Cache    float64         `json:"cache"`   // seconds
	Expires  float64         `json:"expires"` // seconds
	Reason   string          `json:"reason"`  // for the log
}

// read implements fileMethod.
func (s *service) read() (take func(), err error) {
	if s.o.TokenFile == "" {
		return func() { s.bearer.Store("") }, nil
	}
	var files follow.Files
	file := files.Add(s.o.TokenFile)
	text, err := readable.File(file.Name, maxFile)
	if err != nil {
		return nil, readFault(file.Name, "the token of the service", err)
	}
	text = bytes.TrimSpace(text)
	if len(text) == 0 {
		return nil, fault.Faults{{Where: file.Name, What: "the file is empty", Hint: "write the token for the service into it"}}
	}
	return func() {
		s.files = files
		s.bearer.Store(string(text))
		if file.Open() {
			s.log.Warn("every user of this machine can read the token for the authentication service", "file", file.Name)
		}
	}, nil
}

// changed implements fileMethod.
func (s *service) changed() bool { return s.files.Changed() }

func (s *service) name() string                  { return Service }
func (s *service) supports(enhanced string) bool { return enhanced == "" }

const maxWaitingRequests = 4 // times ServiceOptions.Requests

func (s *service) check(r *request, done func(answer)) {
	if r.noCredentials() {
		done(answer{})
		return
	}
	if len(r.Password) > maxPassword {
		done(answer{verdict: no, why: "the password is too long"})
		return
	}
	if !utf8.Valid(r.Password) { // JSON would change it
		done(answer{verdict: no, why: "the password is not UTF-8"})
		return
	}
	body, _ := json.Marshal(s.question(r)) // strings and booleans always encode
	key := s.cache.key(body)
	if a := s.cache.get(key); a.verdict != undecided {
		done(a)
		return
	}
	unable := func(code packet.Reason, why string) { done(answer{verdict: failed, code: code, why: why}) }
	job := func() {
		if !s.breaker.closed() {
			unable(packet.ServerUnavailable, "the service keeps failing, so requests are paused")
			return
		}
		a, keep, err := s.ask(body)
		s.breaker.record(err == nil, s.log)
		if err != nil {
			unable(packet.ServerUnavailable, err.Error())
			return
		}
		s.cache.put(key, a, min(keep, s.o.Cache))
		done(a)
	}
	if !s.queue(job) {
		unable(packet.ServerBusy, "too many clients are waiting for the service")
	}
}

// question returns the body of the request about a client.
func (s *service) question(r *request) any {
	if s.o.Protocol == supervisorProtocol { // devices that share a user then share a cached answer
		return map[string]string{"username": r.user, "password": string(r.Password)}
	}
	q := serviceRequest{
		Username: r.user, Password: string(r.Password), ClientID: r.Client.ID, Address: r.Client.Address, Listener: r.Client.Listener,
		Protocol: r.Client.Version.String(), Certificate: r.Client.FromCertificate,
	}
	if host, _, err := net.SplitHostPort(q.Address); err == nil {
		q.Address = host
	}
	return q
}

// queue runs job in the background, with at most ServiceOptions.Requests jobs running at a time. It returns false, and
// drops the job, if too many jobs are waiting or the Authenticator is closed.
func (s *service) queue(job func()) bool {
	queued := s.jobs.Add(1) <= int64((1+maxWaitingRequests)*s.o.Requests) && s.web.run(func() {
		s.running <- struct{}{}
		job()
		s.jobs.Add(-1)
		<-s.running
	})
	if !queued {
		s.jobs.Add(-1)
	}
	return queued
}

const maxDecision = 256 << 10 // bytes

// ask sends body to the authentication service and returns the service's decision. The result keep is how long the
// decision may be cached.
func (s *service) ask(body []byte) (a answer, keep time.Duration, err error) {
	if s.o.Protocol == supervisorProtocol {
		return s.askSupervisor(body)
	}
	r := poster.Request{URL: s.o.URL, ContentType: "application/json", Body: body, MaxAnswer: maxDecision}
	if b := s.bearer.Load().(string); b != "" {
		r.Header = map[string]string{"Authorization": "Bearer " + b}
	}
	text, err := s.web.do(r, s.o.Timeout)
	if err != nil {
		return a, 0, err
	}
	return parseDecision(text, time.Now())
}

// parseDecision parses the service's response. keep is how long it may be cached. An invalid response is an error, so
// the client is not admitted.
func parseDecision(text []byte, now time.Time) (a answer, keep time.Duration, err error) {
	var d serviceAnswer
	if err := json.Unmarshal(text, &d); err != nil || d.Allow == nil {
		return a, 0, errors.New("the answer is not a JSON object with the key allow")
	}
	if !*d.Allow {
		why := "the service refused"
		if d.Reason != "" {
			why += ": " + clip(d.Reason)
		}
		return answer{verdict: no, why: why}, toDuration(d.Cache), nil
	}
	if d.Username != "" {
		if err := checkName(d.Username); err != nil {
			return a, 0, err
		}
	}
	a = answer{verdict: yes, user: d.Username, proof: byService{}}
	if string(d.Rules) == "null" {
		d.Rules = nil
	}
	if a.grant, err = acl.ParseGrantWithRoles("service", d.Rules, d.Roles); err != nil {
		return a, 0, err
	}
	keep = toDuration(d.Cache)
	if d.Expires != 0 {
		a.expires = now.Add(toDuration(d.Expires))
		keep = min(keep, toDuration(d.Expires))
	}
	return a, keep, nil
}

// toDuration converts a number of seconds from the service to a Duration, clamped to between 0 and 1e9 seconds.
func toDuration(seconds float64) time.Duration {
	if !(seconds > 0) { // also NaN
		return 0
	}
	return time.Duration(min(seconds, 1e9) * float64(time.Second))
}

// breaker is a circuit breaker. After several consecutive failures it pauses requests, doubling the pause with each
// further failure. After a pause, a single request tests whether the service works again.
type breaker struct {
	mu     sync.Mutex
	failed int
	until  clock.Mark // no request before it
	trying bool       // the test request is running
}

const (
	breakerFailures = 5 // failures
	breakerPause    = time.Second
	maxBreakerPause = 30 * time.Second
)

// closed reports whether the circuit is closed, that is, whether a request may be sent.
func (f *breaker) closed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed < breakerFailures {
		return true
	}
	if f.trying || f.until.Since() < 0 {
		return false
	}
	f.trying = true
	return true
}

// record records the result of a request.
func (f *breaker) record(succeeded bool, log *slog.Logger) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trying = false
	if succeeded {
		if f.failed >= breakerFailures {
			log.Info("authentication service works again")
		}
		f.failed = 0
		return
	}
	f.failed++
	if f.failed >= breakerFailures {
		open := retry.Pause(breakerPause, maxBreakerPause, f.failed-breakerFailures)
		f.until = clock.NewMark().Add(open)
		log.Error("authentication service keeps failing, requests are paused", "for", open)
	}
}
