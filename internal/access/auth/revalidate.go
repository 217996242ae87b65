package auth

import (
	"bytes"
	"crypto"
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
)

// These are the types of Client.Proof, which records how a client was authenticated. Proof is nil if the other fields
// of broker.Client are enough. Storing these types in an interface does not allocate, unless they are wrapped in a
// vouched.
type (
	byPassword  struct{ *hash }     // the hash that its password matched
	bySCRAM     struct{ *hash }     // the verifier that its proof matched
	byToken     struct{ *tokenKey } // the key that signed its token
	byService   struct{}
	byStored    struct{ *identity.User } // its Password has matched
	byOldStored struct{ *identity.User } // its OldPassword
)

// StillValid implements broker.Revalidator. A client may stay connected if two conditions hold. Its listener must still
// offer the method that authenticated the client. And the client's password, or the key that signed its token, must
// still be valid.
//
// An HTTP authentication service is not asked again. The service can instead set an expiry time in its original answer.
// Home Assistant cannot; see supervisor_logins.go.
func (auth *Authenticator) StillValid(c *broker.Client) bool {
	d := auth.now.Load()
	chain := d.methodsOf(c.Listener)
	has := func(name string) bool {
		return slices.ContainsFunc(chain, func(m method) bool { return m.name() == name }) && auth.refusalReason(c.Username, name, c) == ""
	}
	if has(noMethod) {
		return true
	}
	if c.FromCertificate && !d.givesSameRoles(c) {
		return false
	}
	proof := c.Proof
	if v, ok := proof.(vouched); ok {
		if auth.UserState(c.Username, v.id) == broker.UserDeleted { // a new user may have its name by now
			return false
		}
		proof = v.proof
	}
	switch by := proof.(type) {
	case byPassword:
		return has(PasswordFile) && d.users.isCurrent(c.Username, by.hash)
	case bySCRAM:
		return has(SCRAM) && d.users.isCurrent(c.Username, by.hash)
	case byToken:
		return has(JWT) && d.methods[JWT].(*jwt).isCurrent(by.tokenKey)
	case byStored:
		return has(Identity) && auth.stored.isCurrent(by.User, by.Password)
	case byOldStored:
		return has(Identity) && auth.stored.isCurrent(by.User, by.OldPassword)
	case byService:
		_, delegated := c.Grant.(*acl.Delegation)
		return has(Service) && delegated == (d.topicService() != nil)
	case *supervisorLogin:
		return has(Service) && d.topicService() == nil && !by.refused.Load()
	case byOwn:
		return true
	}
	return (c.FromCertificate && has(Certificate)) || (c.Username == "" && has(Anonymous))
}

// givesSameRoles reports whether a client identified by a certificate would still get the same roles from its listener.
func (d *methodSet) givesSameRoles(c *broker.Client) bool {
	var gave []string
	if g, ok := c.Grant.(*acl.Delegation); ok {
		gave = g.Roles()
	}
	if p, ok := c.Grant.(*acl.Policy); ok {
		gave = p.Roles()
		if p.Name != fromListener {
			return true
		}
	}
	return slices.Equal(gave, d.o.CertificateRoles[c.Listener])
}

// isCurrent reports whether the file still has the user's hash.
func (p *passwords) isCurrent(user string, h *hash) bool {
	is := p.now.Load().byName[user]
	return is != nil && is.text == h.text
}

// isCurrent reports whether clients whose tokens were verified with k may stay connected. For a key fetched from a URL,
// they may stay until their tokens expire. Otherwise a single incomplete key set from the server could disconnect
// everybody.
func (m *jwt) isCurrent(k *tokenKey) bool {
	if k.fetched {
		return m.web != nil
	}
	return slices.ContainsFunc(*m.local.Load(), func(x tokenKey) bool { return sameKey(x.key, k.key) })
}

func sameKey(a, b any) bool {
	if secret, ok := a.([]byte); ok {
		other, ok := b.([]byte)
		return ok && bytes.Equal(secret, other) // no client sees how long this takes
	}
	public, ok := a.(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(b)
}

// files returns pointers to the loaded users and token keys. Callers compare two results to detect a reload.
func (auth *Authenticator) files() (read [2]any) {
	d := auth.now.Load()
	if d.users != nil {
		read[0] = d.users.now.Load()
	}
	if m, ok := d.methods[JWT].(*jwt); ok {
		read[1] = m.local.Load()
	}
	return read
}
