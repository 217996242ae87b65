package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/certs"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// openIssuer returns the ACME issuer, or nil if the configuration does not use ACME.
func openIssuer(cfg config.Config, log *slog.Logger) (*certs.Issuer, error) {
	a := cfg.ACME
	if len(a.Domains) == 0 {
		return nil, nil
	}
	if !slices.ContainsFunc(cfg.Listeners, issued) {
		return nil, fault.New("acme.domains: no listener uses these certificates",
			"add a listener such as tls://:8883, without `cert`")
	}
	i, err := certs.NewIssuer(certs.IssuerOptions{
		Domains:   a.Domains,
		Email:     a.Email,
		Directory: a.Directory,
		CA:        a.CA,
		Cache:     a.Cache,
		Logger:    log,
	})
	if err != nil {
		return nil, fmt.Errorf("acme.directory_ca: %w", err)
	}
	return i, nil
}

// issued reports whether a listener's certificates come from the issuer.
func issued(l config.Listener) bool { return l.TLS != nil && len(l.TLS.Cert) == 0 }

// runIssuer obtains certificates. Its HTTP server answers only the challenges of the authority.
func (d *daemon) runIssuer() (stop func(), err error) {
	if d.issuer == nil {
		return func() {}, nil
	}
	if d.started.ACME.HTTP == "" {
		return background.Start(context.Background(), d.issuer.Run), nil
	}
	ln, err := net.Listen("tcp", d.started.ACME.HTTP)
	if err != nil {
		return nil, ListenHint(fmt.Errorf("listen for acme.http: %w", err), "--acme-http")
	}
	server := &http.Server{ReadTimeout: 10 * time.Second, WriteTimeout: 10 * time.Second, MaxHeaderBytes: 8 << 10}
	server.Handler = d.issuer.Challenges()
	return background.Start(context.Background(), d.issuer.Run, d.httpTask("acme.http", server, ln)), nil
}
