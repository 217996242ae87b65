package api

import "context"

// Authority is the broker's own certificate authority.
type Authority struct {
	CA          string `json:"ca" doc:"Its certificate, as PEM."`
	Fingerprint string `json:"server_fingerprint,omitempty" doc:"SHA-256 of the certificate that it has issued to the broker, as browsers show it."`
}

// Text returns the certificate alone, so that it can go into a file.
func (a Authority) Text() string { return a.CA }

func authority(_ context.Context, s *Server, _ *None) (a Authority, err error) {
	if s.o.Authority != nil {
		a.CA = s.o.Authority()
	}
	if a.CA == "" {
		return a, NotFound("the broker has no authority of its own",
			"devices trust the authority that has signed `tls.cert`; `tls.authority: true` gives the broker its own")
	}
	if s.o.Fingerprint != nil {
		a.Fingerprint = s.o.Fingerprint()
	}
	return a, nil
}
