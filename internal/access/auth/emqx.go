package auth

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"
	"unique"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
)

// TopicService names the service that decides about topics. It returns "" if there is none.
func (auth *Authenticator) TopicService() string {
	if s := auth.now.Load().topicService(); s != nil {
		return s.topics.name
	}
	return ""
}

// MayAskService reports whether a user may be one of the service. A user of the password file is not, and a stored user
// only if it has that method.
func (auth *Authenticator) MayAskService(user string) bool {
	if u := auth.stored.user(user); u != nil {
		return slices.Contains(u.Methods, Service)
	}
	return auth.PlaceOf(user) == ""
}

// topicService returns the service if it decides about topics, and otherwise nil.
func (d *methodSet) topicService() *service {
	if s, ok := d.methods[Service].(*service); ok && s.topics != nil {
		return s
	}
	return nil
}

// emqxClient is a client of a service that was written for EMQX. It implements acl.Service with the settings that are
// in effect, so that a reload also gives connected clients a new URL or secret.
type emqxClient struct {
	auth       *Authenticator
	commonName string // of its verified certificate
}

// checkEMQX asks about a login. The answer is never cached: some services note at the login what their answers about
// topics need.
func (s *service) checkEMQX(r *request, done func(answer)) {
	client := &emqxClient{auth: s.auth}
	if state := r.Client.TLS(); state != nil && len(state.VerifiedChains) > 0 {
		client.commonName = state.VerifiedChains[0][0].Subject.CommonName
	}
	values := client.values(r.Client)
	values["${password}"] = string(r.Password)
	header := *s.header.Load()
	s.logins.post(header, s.o.Body.encode(header, values), false, func(text []byte, err error) {
		got, err := parseEMQX(text, err)
		a, err := readEMQXLogin(got, err, time.Now())
		if err != nil {
			done(failure(fmt.Errorf("%s failed: %w", s.logins.name, err)))
			return
		}
		a.why = s.logins.name + " answered with " + a.why
		if id := got.fields.text("clientid_override"); a.verdict == yes && id != "" && id != r.Client.ID {
			s.logins.log.Warn("the service's clientid_override is ignored, so the client keeps its identifier", "client", clip(r.Client.ID))
		}
		if a.verdict == yes && s.topics != nil {
			a.grant = client.delegation(r.Client, a.grant)
		}
		done(a)
	})
}

// readEMQXLogin returns the decision in the result of parseEMQX.
func readEMQXLogin(got emqxAnswer, err error, now time.Time) (answer, error) {
	switch {
	case err != nil:
		return answer{}, err
	case got.result == "ignore":
		return answer{why: got.String()}, nil
	case got.result != "allow":
		return answer{verdict: no, why: got.String()}, nil
	}
	a := answer{verdict: yes, why: got.String(), proof: byService{}}
	own, err := got.rules()
	if err == nil {
		a.expires, err = got.expiry(now)
	}
	if err != nil {
		return answer{}, fmt.Errorf("%s, but %w", got, err)
	}
	if own != nil {
		a.grant = own
	}
	return a, nil
}

// delegation returns the grant of a client whose topics the service decides. own holds its own rules, if any.
func (x *emqxClient) delegation(c *broker.Client, own any) *acl.Delegation {
	g := &acl.Delegation{Service: x}
	g.Own, _ = own.(*acl.Policy)
	if c.FromCertificate {
		g.Named = x.auth.now.Load().o.CertificateRoles[c.Listener]
	}
	return g
}

// values returns the placeholders that every request has.
func (x *emqxClient) values(c *broker.Client) map[string]string {
	return map[string]string{
		"${username}": c.Username, "${clientid}": c.ID, "${peerhost}": hostOf(c.Address), "${cert_common_name}": x.commonName,
	}
}

// Name implements acl.Service.
func (x *emqxClient) Name() string { return x.auth.TopicService() }

// Ask implements acl.Service.
func (x *emqxClient) Ask(c *broker.Client, q acl.Question, hasLastAnswer bool, done func(acl.Answer)) {
	s := x.auth.now.Load().topicService()
	if s == nil {
		done(acl.Answer{Decision: broker.Unavailable, Rule: "auth_http.topic_url was removed"})
		return
	}
	values := x.values(c)
	values["${topic}"] = q.Topic
	values["${qos}"] = strconv.Itoa(int(q.QoS))
	values["${retain}"] = strconv.FormatBool(q.Retain)
	values["${action}"] = "subscribe"
	values["${access}"] = "1"
	if q.Publish {
		values["${action}"] = "publish"
		values["${access}"] = "2"
	}
	header := *s.header.Load()
	s.topics.post(header, s.o.TopicBody.encode(header, values), hasLastAnswer, func(text []byte, err error) {
		done(s.readTopic(text, err))
	})
}

// readTopic returns the decision in the result of a request.
func (s *service) readTopic(text []byte, err error) acl.Answer {
	kind := classifyFailure(err)
	got, err := parseEMQX(text, err)
	if err != nil {
		return acl.Answer{Decision: broker.Unavailable, Rule: s.topics.name + " failed: " + err.Error(), Failure: kind}
	}
	rule := unique.Make(s.topics.name + " (" + got.String() + ")").Value() // cached answers share the text
	a := acl.Answer{Decision: broker.Deny, Bare: got.result == "", Rule: rule, Keep: s.o.Cache}
	if got.result == "allow" {
		a.Decision = broker.Allow
	}
	if a.Bare && got.status == http.StatusUnauthorized { // a reload may correct the broker's secret
		a.Keep = 0
	}
	return a
}
