package probe

import (
	"context"
	"crypto/tls"
	"time"
)

// runTLS runs a probe of the kind "tls". It connects without MQTT and checks the certificates, their expiry, and
// whether the server accepts obsolete TLS versions.
func runTLS(ctx context.Context, r *Run) error {
	c, err := establish(ctx, r, r.dial)
	if err != nil {
		return err
	}
	r.end = time.Now()
	_ = c.Close() // no data was sent
	r.Result.Values["certificates"] = float64(len(r.tls.PeerCertificates))
	old := r.client.Net
	if old.TLS = old.TLS.Clone(); old.TLS == nil {
		old.TLS = new(tls.Config)
	}
	old.TLS.MinVersion = tls.VersionTLS10
	old.TLS.MaxVersion = tls.VersionTLS11
	limited, cancel := context.WithTimeout(ctx, r.Limit(TLS))
	defer cancel()
	obsolete := 0.0
	if c, err := r.client.Dial(limited, old); err == nil {
		_ = c.Close()
		obsolete = 1
	}
	r.Result.Values["obsolete_tls"] = obsolete
	return ctx.Err()
}
