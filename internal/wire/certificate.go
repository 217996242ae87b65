package wire

import (
	"crypto/x509"
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
)

// certificateFault explains why the client may have rejected the server's certificate. It checks that the certificate
// is valid at the given time, and matches the server name that the client requested. It returns "" if both checks pass,
// if the certificate cannot be parsed, or if the client has accepted the certificate.
func (c *Conversation) certificateFault(at time.Time) string {
	cert, err := x509.ParseCertificate(c.tls.Certificate)
	if err != nil || c.tls.Stage() != decrypt.Offered {
		return ""
	}
	var faults []string
	if at.After(cert.NotAfter) {
		faults = append(faults, "expired on "+cert.NotAfter.Format(time.DateOnly)+": renew it")
	} else if at.Before(cert.NotBefore) && !at.IsZero() {
		faults = append(faults, "is not valid before "+cert.NotBefore.Format(time.RFC3339)+": check the clocks")
	}
	if c.ServerName != "" && cert.VerifyHostname(c.ServerName) != nil {
		names := cert.DNSNames
		for _, ip := range cert.IPAddresses {
			names = append(names, ip.String())
		}
		has := fmt.Sprintf("is for %q, not for", phrase.Shorten(strings.Join(names, ", "), 200))
		if len(names) == 0 {
			has = "has no subject alternative name, such as"
		}
		faults = append(faults, fmt.Sprintf("%s %q: change the client's host name, or the certificate",
			has, phrase.Shorten(c.ServerName, 200)))
	}
	if len(faults) == 0 {
		return ""
	}
	return "the server's certificate " + strings.Join(faults, "; and it ")
}
