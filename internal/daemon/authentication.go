package daemon

import (
	"context"
	"errors"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/auth"
	"github.com/myelin-mqtt/myelin/internal/background"
	"github.com/myelin-mqtt/myelin/internal/config"
	"github.com/myelin-mqtt/myelin/internal/fault"
)

// openAuthentication opens the authenticator of the broker.
func (d *daemon) openAuthentication() (stop func(), err error) {
	o, err := authOptions(d.started)
	if err != nil {
		return nil, err
	}
	o.Logger = d.log
	if d.authenticator, err = auth.Open(o); err != nil {
		return nil, err
	}
	if d.authenticator.AllowsEveryone() {
		if beyond := beyondLoopback(d.started.Listeners); len(beyond) > 0 {
			d.log.Warn("other machines may connect without authentication", "listeners", strings.Join(beyond, ","),
				"hint", "write `methods` in section authentication, such as password_file; `myelin passwd` makes the file")
		} else {
			d.log.Info("programs on this machine may connect without authentication")
		}
	}
	return d.authenticator.Close, nil
}

// beyondLoopback returns the URLs of the listeners that other machines can reach.
func beyondLoopback(all []config.Listener) (urls []string) {
	for _, l := range all {
		u, err := url.Parse(l.URL)
		if err != nil || u.Scheme == "unix" || u.Hostname() == "localhost" {
			continue
		}
		if a, err := netip.ParseAddr(u.Hostname()); err != nil || !a.IsLoopback() {
			urls = append(urls, l.URL)
		}
	}
	return urls
}

// authOptions translates section authentication and the listeners' own methods.
func authOptions(c config.Config) (auth.Options, error) {
	a := c.Authentication
	o := auth.Options{
		Methods:      a.Methods,
		Listeners:    map[string][]string{},
		PasswordFile: a.PasswordFile,
		JWT: auth.JWTOptions{
			Keys:       c.JWT.Keys,
			URL:        c.JWT.URL,
			Refresh:    c.JWT.Refresh,
			Algorithms: c.JWT.Algorithms,
			Issuer:     c.JWT.Issuer,
			Audience:   c.JWT.Audience,
			Leeway:     c.JWT.Leeway,
			Username:   c.JWT.Username,
			ClientID:   c.JWT.ClientID,
			Rules:      c.JWT.Rules,
		},
		Service: auth.ServiceOptions{
			URL:       c.AuthHTTP.URL,
			TokenFile: c.AuthHTTP.TokenFile,
			Timeout:   c.AuthHTTP.Timeout,
			Requests:  c.AuthHTTP.Requests,
			Cache:     c.AuthHTTP.Cache,
		},
		Workers:     a.Workers,
		Queue:       a.Queue,
		Patience:    c.Broker.ConnectTimeout / 2,
		Remember:    a.Remember,
		SlowDown:    a.SlowDown,
		SlowDownMax: a.SlowDownMax,
	}
	var faults []error
	certified := false
	for _, l := range c.Listeners {
		own, named := l.Authentication, l.TLS != nil && l.TLS.UsernameFrom != ""
		certified = certified || named
		switch {
		case slices.Contains(own, auth.Certificate) && !named:
			faults = append(faults,
				authFault("listener "+l.URL+": method certificate needs a user name from the certificate",
					"write username_from in its section tls"))
		case len(own)+len(a.Methods) == 0 && named: // the name of a client without a certificate would be unchecked
			own = []string{auth.Certificate, auth.Anonymous}
		}
		if before, twice := o.Listeners[l.URL]; twice && !slices.Equal(before, own) {
			faults = append(faults, authFault("two listeners "+l.URL+" differ in authentication", "give them ports"))
		}
		o.Listeners[l.URL] = own
	}
	if slices.Contains(a.Methods, auth.Certificate) && !certified {
		faults = append(faults,
			authFault("authentication.methods: no listener takes user names from certificates",
				"write username_from in section tls, or remove the method certificate"))
	}
	return o, errors.Join(append(faults, checkMethods(c)...)...)
}

// checkMethods finds methods without their settings, and settings that no method uses: they would seem to protect the
// broker.
func checkMethods(c config.Config) (faults []error) {
	for _, x := range []struct {
		set     bool
		key     string
		methods []string
		hint    string
	}{
		{c.Authentication.PasswordFile != "", "authentication.password_file", []string{auth.PasswordFile, auth.SCRAM}, "`myelin passwd` makes the file"},
		{len(c.JWT.Keys) > 0 || c.JWT.URL != "", "jwt.keys", []string{auth.JWT}, "or url of section jwt"},
		{c.AuthHTTP.URL != "", "auth_http.url", []string{auth.Service}, "docs/authentication.md describes the requests"},
	} {
		switch used := usesMethod(c, x.methods...); {
		case used && !x.set:
			faults = append(faults, authFault("authentication: method "+x.methods[0]+" needs "+x.key, x.hint))
		case !used && x.set:
			faults = append(faults, authFault(x.key+": no method uses it", "write `methods: ["+x.methods[0]+"]` in section authentication"))
		}
	}
	if c.JWT.URL != "" && len(c.JWT.Audience) == 0 {
		faults = append(faults,
			authFault("jwt.url needs jwt.audience, because the provider also issues tokens for other services",
				"write the value of the claim aud in tokens for this broker"))
	}
	return faults
}

// usesMethod reports whether one of the methods is configured, in general or for a listener.
func usesMethod(c config.Config, names ...string) bool {
	all := slices.Clone(c.Authentication.Methods)
	for _, l := range c.Listeners {
		all = append(all, l.Authentication...)
	}
	return slices.ContainsFunc(all, func(m string) bool { return slices.Contains(names, m) })
}

func authFault(what, hint string) error { return fault.WithHint(errors.New(what), hint) }

// watchAuthentication reads the files of the authenticator again when they change.
func (d *daemon) watchAuthentication() (stop func(), err error) {
	return background.Start(context.Background(), func(ctx context.Context) { d.authenticator.Watch(ctx, d.broker.RevalidateClients) }), nil
}
