package auth

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/follow"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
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
	// Number of simultaneous requests. Further clients wait for up to `timeout`, and are then told that the server is
	// busy.
	Requests int `key:"requests" default:"32" range:"1..10000"`
	// Longest time for which an answer is cached, if the service allows caching. 0: never.
	Cache time.Duration `key:"cache" default:"5m" range:"0..24h"`
}

// service is the method that asks an HTTP service.
type service struct {
	o      ServiceOptions
	log    *slog.Logger
	logins *endpoint
	files  follow.Files // the token file, if any
	bearer atomic.Value // string: the token
	cache  *cache[answer]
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
	s.logins.post(s.header(), body, func(text []byte, err error) {
		a, keep, err := s.readLogin(text, err)
		if err != nil {
			done(failure(err))
			return
		}
		s.cache.put(key, a, min(keep, s.o.Cache))
		done(a)
	})
}

// failure returns the answer for a login that the service has not decided.
func failure(err error) answer {
	if errors.Is(err, errBusy) {
		return answer{verdict: failed, code: packet.ServerBusy, why: err.Error()}
	}
	return answer{verdict: failed, code: packet.ServerUnavailable, why: err.Error()}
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

// header returns the header of a request.
func (s *service) header() map[string]string {
	switch token := s.bearer.Load().(string); {
	case s.o.Protocol == supervisorProtocol: // it takes Authorization for the user's login
		return map[string]string{"X-Supervisor-Token": token}
	case token != "":
		return map[string]string{"Authorization": "Bearer " + token}
	}
	return nil
}

// readLogin returns the decision in the result of a request. keep is how long the decision may be cached.
func (s *service) readLogin(text []byte, err error) (a answer, keep time.Duration, _ error) {
	if s.o.Protocol == supervisorProtocol {
		return s.readSupervisor(text, err)
	}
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
	if err := checkYes(text); err != nil {
		return a, 0, err
	}
	if _, err := parseObjects(d.Rules); err != nil {
		return a, 0, err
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
		return answer{}, 0, err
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
