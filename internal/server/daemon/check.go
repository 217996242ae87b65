package daemon

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// Check reports all errors in a configuration and in the files that it names. It runs at startup, at each reload, and
// for `myelin config check`.
func Check(cfg config.Config, parts []part.Part, env []string, warnings io.Writer) error {
	var faults []error
	add := func(err error) { faults = append(faults, err) }
	warn := slog.New(slog.NewTextHandler(warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	_, err := loadRules(cfg)
	add(err)
	issuer, err := openIssuer(cfg, warn)
	if err == nil {
		_, _, err = openCerts(cfg, issuer, warn)
	}
	add(err)
	o, err := authOptions(cfg)
	if err == nil {
		err = auth.Check(o)
	}
	add(err)
	add(checkPublicListeners(cfg))
	add(checkTokens(cfg.HTTP.Tokens))
	add(checkLog(cfg.Log.File))
	add(checkOptions(cfg))
	if cfg.UsesMethod(auth.Identity) && !slices.ContainsFunc(parts, func(p part.Part) bool { return p.Settings.Authenticates }) {
		add(fault.New("authentication: Myelin was built without stored users", "remove the method "+auth.Identity))
	}
	for _, p := range parts {
		if p.Check != nil {
			add(p.Check(cfg, env, warn))
		}
	}
	return errors.Join(faults...)
}

// checkTokens checks the API's token file. A missing file means that there are no tokens yet.
func checkTokens(file string) error {
	if file == "" {
		return nil
	}
	_, err := api.ReadTokens(file)
	if err == nil {
		return nil
	}
	return fault.WithHint(err, cmp.Or(readable.Hint(file, err), "`myelin ctl token add` writes lines in the correct format"))
}

// checkOptions validates the broker's options.
func checkOptions(cfg config.Config) error {
	o := options(cfg)
	for i, l := range cfg.Listeners {
		if l.TLS != nil {
			o.Listeners[i].TLS = &tls.Config{MinVersion: tls.VersionTLS12} // openCerts makes and checks the real one
		}
	}
	return o.Validate()
}
