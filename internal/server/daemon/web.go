package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/certs"
	"github.com/myelin-mqtt/myelin/internal/base/control"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/metrics"
)

// webDefault is the address of the HTTP server if `http.listen` is auto.
const webDefault = "127.0.0.1:8090"

// openWeb starts the HTTP server with all its handlers.
func (d *daemon) openWeb(ctx context.Context) (stop func(), err error) {
	c := d.started
	dir, err := filepath.Abs(c.Data)
	if err != nil {
		dir = c.Data
	}
	s := api.New(api.Options{
		Broker:     d.broker,
		Cluster:    d.node,
		Leaf:       d.leaf,
		Logger:     d.log,
		Tokens:     TokenFile(c),
		Logins:     loginFile(c),
		Public:     publicPaths(c.HTTP.Open),
		Version:    d.version,
		Data:       dir,
		Durability: c.Durability,
		Settings:   d.settingsInForce,
		Reload:     d.lastReload,
		Monitor:    d.monitoring.seen.Load,
		Trends:     d.trends,
		Messages:   d.activeHistory,
		MaxConns:   webConns(broker.DescriptorLimit()),
		Access:     d.access(),
		Accounts:   d.accounts,
		Forwards:   d.forwards,
		Watchlist:  d.watchlist,
		Reach:      d.reach,
	})
	if d.accounts != nil {
		if err := s.ShareLogins(d.catalog); err != nil {
			s.Close()
			return nil, fmt.Errorf("read the key that signs logins: %w", err)
		}
	}
	d.loginLink, d.checkForward = s.LoginLink, s.CheckForward
	s.Handle("GET /metrics", api.Open, metrics.Handler(metrics.Options{
		Broker:   d.broker,
		Cluster:  d.node,
		Leaf:     d.leaf,
		Forwards: d.forwards,
		Auth:     d.authenticator.Counts,
		Rules:    d.rules.Counts,
		Monitor:  d.monitoring.figures,
		Version:  d.version,
		Logger:   d.log,

		LostLines: d.lostLines,
		LostSpans: d.lostSpans.Load,
		Reloads: func() metrics.Reloads {
			now, failed := d.reloads.state()
			return metrics.Reloads{Successful: now.tried.IsZero(), Since: now.since, Failed: failed}
		},
	}))
	s.Handle("GET "+sink.ValuesPath, api.Open, &d.values)
	s.HandleAtMonitor("GET /probe", api.Open, metrics.Prober(d.monitoring.figures, d.log))
	if d.waitingWeb != nil {
		s.TakeOver(d.waitingWeb)
		return s.Close, nil
	}
	return s.Close, httpEndpoints{c, webDefault, d.web, d.log, d.env}.open(ctx, s)
}

// printLoginLink prints a link to the web page if the user has requested one and there is a page.
func (d *daemon) printLoginLink() {
	if d.linkTo == nil {
		return
	}
	text := ""
	if d.welcomes {
		text = d.welcome()
	}
	if link := d.loginLink(); link != "" {
		text += "\nOpen this page in a browser. The link logs you in, once and within 10 minutes:\n\n  " + link + "\n\n"
	}
	_, _ = io.WriteString(d.linkTo, text) // at once, so that no line of the log comes in between
}

// httpEndpoints are the listeners of an HTTP server.
type httpEndpoints struct {
	config.Config        // for the data directory and section http
	usual         string // address if `http.listen` is auto
	certs         *certs.Set
	log           *slog.Logger
	env           []string // NAME=value
}

// open makes the server listen on the control socket, which closes with ctx, and on the address in section http. After
// an error the server is closed.
func (d httpEndpoints) open(ctx context.Context, s *api.Server) error {
	d.control(ctx, s)
	ln, url, err := d.listen()
	if err != nil {
		s.Close()
		return err
	}
	if ln != nil {
		s.SetAddress(url)
		s.Serve(ln)
	}
	return nil
}

// pageURL returns the URL of the web page, for a browser on this machine. With the broker's own authority it has
// the host that devices are told, so that it works on other machines, too.
func (d httpEndpoints) pageURL(scheme string, a net.Addr) string {
	at, ok := a.(*net.TCPAddr)
	if !ok {
		return scheme + "://" + a.String()
	}
	host := at.IP.String()
	if at.IP.IsUnspecified() {
		if host = "localhost"; d.HTTP.Authority && d.HTTP.Cert == "" {
			host = deviceHosts(d.Config, machineAddresses())[0]
		}
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(at.Port))
}

// loginFile returns the file with the key that signs the sessions of browsers, or "" if nothing is stored.
func loginFile(c config.Config) string {
	if c.Durability == "memory" {
		return ""
	}
	return filepath.Join(c.Data, loginsName)
}

// publicPaths returns the paths that http.open makes public.
func publicPaths(open []string) (all []string) {
	for _, name := range open {
		all = append(all, map[string][]string{
			"health": {"/healthz", "/readyz"}, "metrics": {"/metrics"}, "status": {api.StatusPath},
		}[name]...)
	}
	return all
}

// TokenFile returns the path of the API's token file, or "" if there is none.
func TokenFile(c config.Config) string {
	if c.HTTP.Tokens == "" && c.Durability != "memory" {
		return filepath.Join(c.Data, tokensName)
	}
	return c.HTTP.Tokens
}

// settings returns the settings of this broker. Those that need a restart have their values from the start.
func (d *daemon) settings() []api.Setting {
	all := []api.Setting{}
	for _, k := range config.Keys() {
		c := d.started
		if !k.NeedsRestart {
			c = *d.current.Load()
		}
		all = append(all, api.Setting{Key: k.Name, Value: k.Shown(c)})
	}
	return all
}

// lastReload returns the result of the last reload for the API.
func (d *daemon) lastReload() api.Reload {
	now, _ := d.reloads.state()
	r := api.Reload{Since: now.since.UTC().Truncate(time.Second), Failed: now.tried.UTC().Truncate(time.Second)}
	for _, f := range now.faults {
		r.Faults = append(r.Faults, f.String())
	}
	return r
}

// control serves the control socket if there is a data directory. The socket closes before the directory does. Without
// it the program still works.
func (d httpEndpoints) control(ctx context.Context, s *api.Server) {
	if d.Durability == "memory" {
		return
	}
	ln, err := control.Listen(d.Data)
	if err != nil {
		d.log.Warn("`myelin store` and `myelin ctl` cannot reach this program while it runs", "err", err)
		return
	}
	s.Serve(ln)
	program := control.Program{Data: d.Data, Config: d.Source.File, Monitor: d.usual == monitorWeb}
	forget, err := control.RegisterOf(config.Getenv(d.env)).Add(program)
	if err != nil {
		d.log.Debug("`myelin ctl` needs --data to find this program from another folder", "err", err)
	}
	context.AfterFunc(ctx, func() {
		forget()
		_ = ln.Close() // it only removes the socket
	})
}

// listen opens the HTTP server's listener, or returns nil if it has none. The program still starts if the default port
// is in use.
func (d httpEndpoints) listen() (ln net.Listener, url string, err error) {
	at, auto := d.HTTP.Listen, d.HTTP.Listen == "auto"
	switch {
	case auto:
		at = d.usual
	case at == "" || at == "off":
		return nil, "", nil
	}
	ln, err = net.Listen("tcp", at)
	switch {
	case auto && errors.Is(err, syscall.EADDRINUSE):
		d.log.Info("no HTTP server: another program listens on its usual port", "address", at,
			"hint", "choose one with `listen` in section http, or write off")
		return nil, "", nil
	case auto && err != nil:
		d.log.Warn("no HTTP server", "address", at, "err", err)
		return nil, "", nil
	case err != nil:
		return nil, "", ListenHint(fmt.Errorf("listen for HTTP: %w", err), "http.listen (--http-listen)")
	}
	scheme := "http"
	if d.certs != nil {
		scheme, ln = "https", tls.NewListener(ln, d.certs.Config())
	} else if a, ok := ln.Addr().(*net.TCPAddr); ok && !a.IP.IsLoopback() {
		d.log.Warn("HTTP tokens are sent unencrypted: the HTTP server has no certificate, and other machines can reach it",
			"hint", "give `cert` and `key` in section http")
	}
	d.log.Info("serving HTTP", "url", scheme+"://"+ln.Addr().String())
	return ln, d.pageURL(scheme, ln.Addr()), nil
}

// webCerts returns the options of the HTTP server's certificate.
func webCerts(c config.Config, log *slog.Logger) certs.Options {
	return certs.Options{
		Certificates: []certs.Pair{{Cert: c.HTTP.Cert, Key: c.HTTP.Key}}, Protocols: []string{"http/1.1"},
		Interval: c.TLS.Reload, Logger: log, Name: "http",
	}
}

// httpTask returns a task for background.Start that runs an HTTP server. name is for the log.
func (d *daemon) httpTask(name string, server *http.Server, ln net.Listener) func(context.Context) {
	return func(ctx context.Context) {
		context.AfterFunc(ctx, func() { _ = server.Close() }) // it only closes sockets
		if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			d.log.Error(name+" ended", "err", err)
		}
	}
}
