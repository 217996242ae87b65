// Package auth decides who may connect. It is the broker's Authenticator for a configured list of methods.
//
// An Authenticator (authenticator.go) has an ordered list of methods for each listener. They can be replaced while it
// runs. A method accepts a client, refuses it, or leaves the decision to the next one; if none accepts, the client is
// refused (attempt.go). This file defines a method and contains the simple ones.
//
// - passwords.go: the password file, with hash.go and users.go; challenge.go: the same users with SCRAM
// - stored.go: the users of package identity
// - jwt.go: tokens, with the keys of jwtkeys.go and keyset.go
// - service.go: an HTTP service that decides, at an endpoint.go; emqx.go: one that was written for EMQX
//
// Slow work runs in pool.go and web.go, never on an event loop. slow.go delays refusals. revalidate.go decides who
// stays connected when methods or files change, and deleted.go whose sessions end. edit.go changes a password file
// for `myelin passwd`.
//
// The log says who was refused, by which method and why, and contains no secrets. Package acl decides what a client
// may do afterwards.
//
// Start reading at Authenticator.Auth.
package auth

import (
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// The names of the methods.
const (
	Certificate  = "certificate"   // a user name from the client's certificate
	Identity     = "identity"      // a stored user with its password
	PasswordFile = "password_file" // a user name and password of the password file
	SCRAM        = "scram"         // SCRAM-SHA-256 with a password of that file
	JWT          = "jwt"           // a token
	Service      = "http"          // an HTTP service decides
	Anonymous    = "anonymous"     // clients without credentials
)

// Names returns the names of all methods.
func Names() []string {
	return []string{Certificate, Identity, PasswordFile, SCRAM, JWT, Service, Anonymous}
}

// method is one way to authenticate. check must return at once. It calls done exactly once, from any goroutine.
type method interface {
	name() string
	// supports reports whether the method supports an Authentication Method of MQTT 5. "" stands for the user name and
	// password of a CONNECT.
	supports(enhanced string) bool
	check(r *request, done func(answer))
}

// fileMethod is a method that reads files.
type fileMethod interface {
	// read reads and checks the files. They take effect when take is called, which cannot fail.
	read() (take func(), err error)
	// changed reports whether the files have changed since they were loaded and are no longer being written.
	changed() bool
}

// load reads a method's files again. If one has an error, nothing changes.
func load(k fileMethod) error {
	take, err := k.read()
	if err == nil {
		take()
	}
	return err
}

// reloadIfChanged reads the files again if they have changed.
func reloadIfChanged(k fileMethod) error {
	if !k.changed() {
		return nil
	}
	return load(k)
}

// request is one authentication step of a client.
type request struct {
	*broker.AuthRequest
	user string // user name in the CONNECT packet
	from string // network of the client's address
}

// noCredentials reports whether the client has sent no credentials at all.
func (r *request) noCredentials() bool { return r.user == "" && len(r.Password) == 0 && r.Method == "" }

// verdict is what a method decides.
type verdict uint8

const (
	undecided verdict = iota // the next method decides
	yes
	no
	nextStep // another step of an enhanced authentication follows
	failed   // the method cannot decide now
	verdicts
)

// answer is a method's decision, with its details.
type answer struct {
	verdict verdict
	code    packet.Reason // for no and failed; Success: the default code
	why     string        // logged, never sent to the client
	user    string        // for yes; "": the name that the client sent
	data    []byte        // of an enhanced authentication
	state   any           // for the next step

	// For yes: what the credentials allow, and when they expire.
	grant   any
	expires time.Time
	proof   any // see StillValid
}

// statelessMethod is a method without state.
type statelessMethod struct {
	label string
	asks  func(r *request) answer
}

func (m statelessMethod) name() string                        { return m.label }
func (m statelessMethod) supports(enhanced string) bool       { return enhanced == "" }
func (m statelessMethod) check(r *request, done func(answer)) { done(m.asks(r)) }

// acceptAnonymous accepts clients without credentials.
func acceptAnonymous(r *request) answer {
	if r.noCredentials() {
		return answer{verdict: yes}
	}
	return answer{}
}

// acceptCertificate accepts a client if its user name was derived from its verified TLS certificate. It does not accept
// a user name that the client chose itself, because the certificate does not prove that name.
func acceptCertificate(r *request) answer {
	if r.Client.FromCertificate && r.user != "" {
		return answer{verdict: yes}
	}
	return answer{why: "no user name from a certificate"}
}

// acceptAll accepts every client.
func acceptAll(*request) answer { return answer{verdict: yes} }
