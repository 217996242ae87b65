package dial

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"
)

func TestFirstToExpire(t *testing.T) {
	cert := func(name string, end int64) *x509.Certificate {
		return &x509.Certificate{Raw: []byte(name), Subject: pkix.Name{CommonName: name}, NotAfter: time.Unix(end, 0)}
	}
	type chain = []*x509.Certificate
	leaf := cert("leaf", 5)
	old := cert("old", 1)
	soon := cert("soon", 3)
	root := cert("root", 9)
	for what, x := range map[string]struct {
		sent     chain
		verified []chain
		want     *x509.Certificate
		name     string
	}{
		"the server's own":        {chain{leaf}, []chain{{leaf, root}}, leaf, ""},
		"an intermediate":         {chain{leaf, soon}, []chain{{leaf, soon, root}}, soon, "soon"},
		"a root that is not sent": {chain{leaf}, []chain{{leaf, soon}}, soon, "soon"},
		"one that is not needed":  {chain{leaf, old}, []chain{{leaf, root}}, leaf, ""},
		"two chains":              {chain{leaf}, []chain{{leaf, old}, {leaf, soon}}, soon, "soon"},
		"not verified":            {chain{leaf, old}, nil, old, "old"},
	} {
		got, name := FirstToExpire(&tls.ConnectionState{PeerCertificates: x.sent, VerifiedChains: x.verified})
		if got != x.want || name != x.name {
			t.Errorf("%s: got %s, %q, want %s, %q", what, got.Raw, name, x.want.Raw, x.name)
		}
	}
}
