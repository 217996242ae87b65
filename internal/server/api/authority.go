package api

import "context"

// Authority is the broker's own certificate authority.
type Authority struct {
	CA          string `json:"ca" doc:"CA certificate, as PEM."`
	Fingerprint string `json:"server_fingerprint,omitempty" doc:"SHA-256 fingerprint of the broker's certificate from this CA, as browsers show it."`
}

// Text returns the certificate alone, so that it can go into a file.
func (a Authority) Text() string { return a.CA }

func authority(_ context.Context, s *Server, _ *None) (a Authority, err error) {
	if s.o.Authority != nil {
		a.CA = s.o.Authority()
	}
	if a.CA == "" {
		return a, NotFound("the broker has no built-in CA",
			"devices trust the CA that signed `tls.cert`; `tls.authority: true` enables the built-in CA")
	}
	if s.o.Fingerprint != nil {
		a.Fingerprint = s.o.Fingerprint()
	}
	return a, nil
}
