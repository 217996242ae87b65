package daemon

import (
	"context"
	"errors"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// openAuthentication opens the authenticator of the broker.
func (d *daemon) openAuthentication() (stop func(), err error) {
	o, err := authOptions(d.Started)
	if err != nil {
		return nil, err
	}
	o.Logger = d.Log
	for _, s := range d.Services {
		if s.Authentication != nil {
			s.Authentication(&o)
		}
	}
	if d.Authenticator, err = auth.Open(o); err != nil {
		return nil, err
	}
	d.warnOfOpenListeners(d.Started)
	isPublic := slices.ContainsFunc(d.Started.Listeners, func(l config.Listener) bool { return !l.Local() })
	switch everyone := d.Authenticator.AllowsEveryone(); {
	case everyone && !isPublic:
		d.Log.Info("programs on this machine may connect without authentication")
	case everyone && d.Started.AllowUnauthenticated:
		d.Log.Info("every client may connect without authentication")
	}
	return d.Authenticator.Close, nil
}

// authOptions builds the authenticator's options from the authentication section and each listener's own methods.
func authOptions(c config.Config) (auth.Options, error) {
	o := c.Authentication
	o.Service = c.AuthService()
	o.Listeners = map[string][]string{}
	o.Patience = c.Broker.ConnectTimeout / 2
	o.CertificateRoles = map[string][]string{}
	if c.StoredUsers && !slices.Contains(o.Methods, auth.Identity) {
		o.Methods = slices.Concat([]string{auth.Identity}, o.Methods)
	}
	var faults []error
	certified := false
	for _, l := range c.Listeners {
		own := l.Authentication
		named := l.NamesUsers()
		certified = certified || named
		switch {
		case slices.Contains(own, auth.Certificate) && !named:
			faults = append(faults,
				fault.New("listener "+l.URL+": method certificate needs a user name from the certificate",
					"set username_from in its tls section"))
		case len(own)+len(c.Authentication.Methods) == 0 && named && c.StoredUsers:
			own = []string{auth.Certificate, auth.Identity}
		case len(own)+len(o.Methods) == 0 && named: // the name of a client without a certificate would be unchecked
			own = []string{auth.Certificate, auth.Anonymous}
		}
		if before, twice := o.Listeners[l.URL]; twice && !slices.Equal(before, own) {
			faults = append(faults, fault.New("two listeners "+l.URL+" differ in authentication", "give them ports"))
		}
		o.Listeners[l.URL] = own
		if named {
			o.CertificateRoles[l.URL] = l.TLS.Roles
		}
	}
	if slices.Contains(o.Methods, auth.Certificate) && !certified {
		faults = append(faults,
			fault.New("authentication.methods: no listener takes user names from certificates",
				"set username_from in the tls section, or remove the certificate method"))
	}
	return o, errors.Join(append(faults, checkMethods(c)...)...)
}

// checkMethods reports authentication methods that lack their settings. It also reports settings that no method uses,
// because they would give a false impression of protection.
func checkMethods(c config.Config) (faults []error) {
	a := c.Authentication
	for _, x := range []struct {
		set     bool
		key     string
		methods []string
		hint    string
	}{
		{a.PasswordFile != "", "authentication.password_file", []string{auth.PasswordFile, auth.SCRAM}, "`myelin passwd` creates the file"},
		{len(a.JWT.Keys) > 0 || a.JWT.URL != "", "jwt.keys", []string{auth.JWT}, "or url of section jwt"},
		{a.Service.URL != "", "auth_http.url", []string{auth.Service}, "docs/tasks/authentication.md describes the requests"},
	} {
		switch used := c.UsesMethod(x.methods...); {
		case used && !x.set:
			faults = append(faults, fault.New("authentication: method "+x.methods[0]+" needs "+x.key, x.hint))
		case !used && x.set:
			faults = append(faults, fault.New(x.key+": no method uses it", "write `methods: ["+x.methods[0]+"]` in section authentication"))
		}
	}
	if s := c.AuthService(); s.URL == "" && len(s.TopicURL)+len(s.Body)+len(s.TopicBody)+len(s.Header) > 0 {
		faults = append(faults, fault.New("section auth_http needs url", "the service only authorizes clients that it has authenticated"))
	}
	if a.Service.TopicURL != "" && c.Authorization.Subscribe == "filter" {
		faults = append(faults,
			fault.New("auth_http.topic_url cannot be used with `subscribe: filter`, because the service is not asked about deliveries",
				"remove subscribe from section authorization"))
	}
	if a.JWT.URL != "" && len(a.JWT.Audience) == 0 {
		faults = append(faults,
			fault.New("jwt.url needs jwt.audience, because the provider also issues tokens for other services",
				"set it to the aud claim of the tokens issued for this broker"))
	}
	return faults
}

// watchAuthentication reads the files of the authenticator again when they change.
func (d *daemon) watchAuthentication() (stop func(), err error) {
	return background.Start(context.Background(), func(ctx context.Context) { d.Authenticator.Watch(ctx, d.Broker.RevalidateClients) }), nil
}
