package daemon

import (
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// welcome returns what a user needs after the first start: where devices connect, and how to recognize the certificate.
func (d *daemon) welcome() string {
	own, _ := d.ownCertificate()
	return welcomeText(d.Started, d.Broker.Addresses(), own, d.currentCerts())
}

// Welcome returns the text that tells a user where devices connect and how to recognize the broker's certificate. The
// parameter addresses lists the URLs of the listeners. The last argument is the certificate from the broker's own
// authority, or nil.
func Welcome(c config.Config, addresses []string, own *x509.Certificate) string {
	all, _, _ := openCerts(c, nil, slog.New(slog.DiscardHandler)) // only for the names in files; the broker reports errors
	return welcomeText(c, addresses, own, all)
}

func welcomeText(c config.Config, addresses []string, own *x509.Certificate, all []listenerCerts) string {
	var b strings.Builder
	b.WriteString("\nThe broker is ready. Devices connect to:\n\n")
	machine := readNetwork()
	hosts := deviceHosts(c, machine.addresses)
	onAll := false
	for i, address := range addresses {
		u, err := url.Parse(address)
		if err != nil || u.Port() == "" {
			fmt.Fprintf(&b, "  %s\n", address)
			continue
		}
		shown := tlsHosts(c, i, all, hostsOf(u.Hostname(), machine.addresses))
		if shown == nil {
			shown = hostsOf(u.Hostname(), hosts)
			onAll = onAll || hostsOf(u.Hostname(), nil) == nil
		}
		for _, h := range shown {
			fmt.Fprintf(&b, "  %s://%s%s\n", u.Scheme, net.JoinHostPort(h, u.Port()), u.Path)
		}
	}
	if onAll && net.ParseIP(hosts[0]).IsLoopback() {
		b.WriteString("\nOther machines cannot reach this address.\n")
		if len(c.TLS.Names) > 0 {
			b.WriteString("Set tls.names (MYELIN_TLS_NAMES) to the address that devices connect to, and restart the broker.\n")
		} else if problem := machine.problem(nil); problem.Text != "" {
			fmt.Fprintf(&b, "%s\n%s\n", problem.Text, problem.Hint)
		}
	}
	if own != nil {
		b.WriteString("\nYour browser will warn that the certificate is untrusted. Accept it if its SHA-256 fingerprint matches:\n\n")
		fmt.Fprintf(&b, "  %s\n", fingerprint(own))
	}
	return b.String()
}

// fingerprint returns the SHA-256 of a certificate as browsers show it.
func fingerprint(c *x509.Certificate) string {
	return strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(c.Raw)), " ", ":")
}

// LinkText returns the text that offers a login link.
func LinkText(link string) string {
	return "\nOpen the web UI in a browser. This single-use login link expires in 10 minutes:\n\n  " + link + "\n\n"
}
