package daemon

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// welcome returns what a user needs after the first start: where devices connect, and how to recognize the certificate.
func (d *daemon) welcome() string {
	var b strings.Builder
	b.WriteString("\nThe broker is ready. Devices connect to:\n\n")
	hosts := deviceHosts(d.started, machineAddresses())
	onAll := false
	for _, address := range d.broker.Addresses() {
		u, err := url.Parse(address)
		if err != nil || !net.ParseIP(u.Hostname()).IsUnspecified() {
			fmt.Fprintf(&b, "  %s\n", address)
			continue
		}
		onAll = true
		for _, h := range hosts {
			fmt.Fprintf(&b, "  %s://%s%s\n", u.Scheme, net.JoinHostPort(h, u.Port()), u.Path)
		}
	}
	if onAll && net.ParseIP(hosts[0]).IsLoopback() {
		b.WriteString("\nOther machines cannot reach this address. Connect this machine to a network before you add devices.\n")
	}
	if c, _ := d.ownCertificate(); c != nil {
		sum := strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(c.Raw)), " ", ":")
		fmt.Fprintf(&b, "\nBrowsers do not know its certificate, and warn. Accept it if it has this SHA-256 fingerprint:\n\n  %s\n", sum)
	}
	return b.String()
}
