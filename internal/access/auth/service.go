package auth

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/follow"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/packet"
)

// ServiceOptions configure the HTTP service.
type ServiceOptions struct {
	// URL of the HTTP auth service. It receives a POST request for each client; see docs/tasks/authentication.md.
	URL string `key:"url" check:"web"`
	// Request and response format: `myelin`; `emqx` for a service written for EMQX 5, which also uses `body`,
	// `topic_body` and `header` in the file; or `home-assistant` to have the Supervisor authenticate Home Assistant
	// users, who may then use all topics.
	Protocol string `key:"protocol" default:"myelin" words:"myelin home-assistant emqx"`
	// URL that authorizes publishing and subscribing for clients authenticated by the service. Requires the `emqx`
	// protocol and `topic_body`. Empty: the ACL decides.
	TopicURL string `key:"topic_url" check:"web"`
	// File with a token that is sent as `Authorization: Bearer`, or in the form the Supervisor expects. Empty: none.
	TokenFile string `key:"token_file,file"`
	// Request timeout. When it expires, the client is asked to try again later (MQTT 5: reason code 0x88).
	Timeout time.Duration `key:"timeout" default:"3s" range:"10ms..1m"`
	// Maximum concurrent requests to each URL. Additional clients wait for up to `timeout`, then are refused with
	// "server busy".
	Requests int `key:"requests" default:"32" range:"1..10000"`
	// Maximum time to cache a response, if the service allows caching. With `emqx`: how long a connection caches a
	// response about a topic, unless the service is unavailable. With `home-assistant`: also how often the logins of
	// connected clients are checked again, at most once a minute. 0: no caching.
	Cache time.Duration `key:"cache" default:"5m" range:"0..24h"`

	// Body and TopicBody are the requests to URL and TopicURL in the protocol emqx.
	Body, TopicBody Template
	// Header has further fields for these requests. If a value names a variable, its Text is that variable's content.
	Header map[string]secret.Value
}

// GivesTopics reports whether the clients of the service get topics even if its answer to a login has no rules.
func (o *ServiceOptions) GivesTopics() bool {
	return o.TopicURL != "" || o.Protocol == supervisorProtocol
}

// service is the method that asks an HTTP service.
type service struct {
	o      ServiceOptions
	auth   *Authenticator
	logins *endpoint
	topics *endpoint    // nil without ServiceOptions.TopicURL
	files  follow.Files // with the secrets in header
	header atomic.Pointer[map[string]string]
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
	var files follow.Files
	var exposed []string
	watch := func(name string) {
		if name == "" {
			return
		}
		if file := files.Add(name); file.Open() {
			exposed = append(exposed, name)
		}
	}
	watch(s.o.TokenFile)
	header, err := s.tokenHeader()
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(s.o.Header)) {
		watch(s.o.Header[name].File)
		if err := addHeader(header, name, s.o.Header[name]); err != nil {
			return nil, err
		}
	}
	header["Accept"] = cmp.Or(header["Accept"], "application/json")
	return func() {
		s.files = files
		s.header.Store(&header)
		for _, name := range exposed {
			s.auth.log.Warn("every user of this machine can read the token for the authentication service", "file", name)
		}
	}, nil
}

// tokenHeader returns a header with the content of ServiceOptions.TokenFile.
func (s *service) tokenHeader() (map[string]string, error) {
	if s.o.TokenFile == "" {
		return map[string]string{}, nil
	}
	text, err := readable.File(s.o.TokenFile, maxFile)
	if err != nil {
		return nil, readFault(s.o.TokenFile, "the token of the service", err)
	}
	token := strings.TrimSpace(readable.Secret(text))
	if token == "" {
		return nil, fault.Faults{{Where: s.o.TokenFile, What: "the file is empty", Hint: "put the auth service's token in it"}}
	}
	if s.o.Protocol == supervisorProtocol { // it takes Authorization for the user's login
		return map[string]string{"X-Supervisor-Token": token}, nil
	}
	return map[string]string{"Authorization": "Bearer " + token}, nil
}

// changed implements fileMethod.
func (s *service) changed() bool { return s.files.Changed() }

func (s *service) name() string                  { return Service }
func (s *service) supports(enhanced string) bool { return enhanced == "" }

func (s *service) check(r *request, done func(answer)) {
	if r.noCredentials() && s.o.Protocol != emqxProtocol { // a service for EMQX may go by the client identifier
		done(answer{})
		return
	}
	if len(r.Password) > maxToken { // the password may be a token that the service verifies
		done(answer{verdict: no, why: "the password is too long"})
		return
	}
	if !utf8.Valid(r.Password) { // JSON would change it
		done(answer{verdict: no, why: "the password is not UTF-8"})
		return
	}
	if s.o.Protocol == emqxProtocol {
		s.checkEMQX(r, done)
		return
	}
	body, _ := json.Marshal(s.question(r)) // strings and booleans always encode
	key := s.cache.key(body)
	if a := s.cache.get(key); a.verdict != undecided {
		done(s.keepLogin(a, r.user, body))
		return
	}
	s.logins.post(*s.header.Load(), body, false, func(text []byte, err error) {
		a, keep, err := s.readLogin(text, err)
		if err != nil {
			done(failure(err))
			return
		}
		s.cache.put(key, a, min(keep, s.o.Cache))
		done(s.keepLogin(a, r.user, body))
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
	return serviceRequest{
		Username: r.user, Password: string(r.Password), ClientID: r.Client.ID, Address: hostOf(r.Client.Address),
		Listener: r.Client.Listener, Protocol: r.Client.Version.String(), Certificate: r.Client.FromCertificate,
	}
}

// hostOf returns an address without its port.
func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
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
