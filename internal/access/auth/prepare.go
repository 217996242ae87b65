package auth

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/follow"
)

// Prepared is a validated change to an Authenticator's methods, with its files already read. Commit applies it.
type Prepared struct {
	auth    *Authenticator
	next    *methodSet
	commits []func() // put the files into effect
}

// Use replaces the methods for new connections. If there is an error, nothing changes.
func (auth *Authenticator) Use(o Options) error {
	p, err := auth.Prepare(o)
	if err == nil {
		p.Commit()
	}
	return err
}

// Prepare checks options and reads their files. They take effect with Commit.
//
// A listener that is missing from the options refuses all clients, because its last clients may still be connecting.
func (auth *Authenticator) Prepare(o Options) (*Prepared, error) {
	auth.mu.Lock()
	defer auth.mu.Unlock()
	p := &Prepared{auth: auth, next: &methodSet{o: o, methods: map[string]method{}, byListener: map[string][]method{}}}
	d := p.next
	old := auth.now.Load()
	old = cmp.Or(old, &methodSet{})
	var faults []error
	failed := map[string]bool{}
	chain := func(names []string) (c []method) {
		for _, n := range names {
			m, err := p.method(n, old)
			if err != nil && !failed[err.Error()] { // two methods may share a file
				faults = append(faults, err)
				failed[err.Error()] = true
			}
			c = append(c, m)
		}
		return c
	}
	for url, names := range o.Listeners {
		if len(names) > 0 {
			d.byListener[url] = chain(names)
		}
	}
	d.grants = map[string]any{}
	for url, roles := range o.CertificateRoles {
		grant, err := acl.ParseGrantWithRoles(fromListener, nil, roles)
		d.grants[url] = grant
		if err != nil {
			faults = append(faults, fmt.Errorf("listener %s: %w", url, err))
		}
	}
	switch {
	case len(o.Methods) > 0:
		d.others = chain(o.Methods)
	case len(d.byListener) > 0:
		d.others = chain([]string{Certificate, Anonymous})
	default:
		d.others = []method{statelessMethod{noMethod, acceptAll}}
		d.allowsEveryone = true
	}
	for url := range old.o.Listeners {
		if _, there := o.Listeners[url]; !there {
			d.byListener[url] = nil
		}
	}
	if len(faults) > 0 {
		return nil, errors.Join(faults...)
	}
	return p, nil
}

// Commit puts the methods into effect.
func (p *Prepared) Commit() {
	p.auth.mu.Lock()
	defer p.auth.mu.Unlock()
	p.auth.keepMissing.Store(int64(p.next.o.KeepMissing))
	for _, take := range p.commits {
		take()
	}
	p.auth.now.Store(p.next)
	p.auth.lastFaults = ""
}

// method returns the named method for the new method set. It reuses the method from old if its options are unchanged.
func (p *Prepared) method(name string, old *methodSet) (m method, err error) {
	d := p.next
	if m := d.methods[name]; m != nil {
		return m, nil
	}
	switch name {
	case Anonymous:
		m = statelessMethod{Anonymous, acceptAnonymous}
	case Certificate:
		m = statelessMethod{Certificate, acceptCertificate}
	case Identity:
		m = storedUsers{p.auth}
	case PasswordFile:
		err = p.users(old)
		m = d.users
	case SCRAM:
		err = p.users(old)
		m = challenge{d.users}
	case JWT:
		m, err = p.tokens(old)
	case Service:
		m, err = p.service(old)
	default:
		err = fmt.Errorf("unknown authentication method %q", name)
	}
	if err != nil {
		return nil, err
	}
	d.methods[name] = m
	return m, nil
}

// read reads the files of a method.
func (p *Prepared) read(k fileMethod) error {
	take, err := k.read()
	if err == nil {
		p.commits = append(p.commits, take)
		p.next.withFiles = append(p.next.withFiles, k)
	}
	return err
}

// users loads the password file, unless it was already loaded for another method in the new set.
func (p *Prepared) users(old *methodSet) error {
	d := p.next
	auth := p.auth
	if d.users != nil {
		return nil
	}
	u := old.users
	if u == nil || old.o.PasswordFile != d.o.PasswordFile {
		u = &passwords{file: follow.File{Name: d.o.PasswordFile}, auth: auth}
	}
	if err := p.read(u); err != nil {
		return err
	}
	d.users = u
	return nil
}

func (p *Prepared) tokens(old *methodSet) (method, error) {
	o := p.next.o.JWT
	auth := p.auth
	before, _ := old.methods[JWT].(*jwt)
	if before != nil && reflect.DeepEqual(old.o.JWT, o) {
		return before, p.read(before)
	}
	m, err := newJWT(o, auth.pool, auth.web, auth.log)
	if err != nil {
		return nil, err
	}
	if before != nil && o.URL != "" && before.o.URL == o.URL && before.o.Refresh == o.Refresh {
		m.web = before.web // with the keys that it has
	}
	if m.web != nil {
		p.commits = append(p.commits, func() {
			warnUnencrypted(o.URL, "token keys are fetched without encryption and could be forged", auth.log)
			m.web.refresh()
		})
	}
	return m, p.read(m)
}

func (p *Prepared) service(old *methodSet) (method, error) {
	o := p.next.o.Service
	auth := p.auth
	if before, _ := old.methods[Service].(*service); before != nil && reflect.DeepEqual(old.o.Service, o) {
		return before, p.read(before)
	}
	if err := o.check(); err != nil {
		return nil, err
	}
	m := &service{o: o, auth: auth, cache: newCache[answer](), logins: auth.newEndpoint(o.URL, o, isDown)}
	m.logins.isForLogins = true
	if o.TopicURL != "" {
		m.topics = auth.newEndpoint(o.TopicURL, o, isOutage)
	}
	p.commits = append(p.commits, func() {
		warnUnencrypted(o.URL, "passwords are sent to the authentication service without encryption", auth.log)
		warnUnencrypted(o.TopicURL, "answers about topics are fetched without encryption and could be forged", auth.log)
	})
	return m, p.read(m)
}
