package certs

import (
	"slices"
	"strings"
)

// Hosts returns the IP addresses and host names, including wildcards, that the certificate files in use are valid for.
func (s *Set) Hosts() (hosts []string) {
	for i, c := range s.now.Load().config.Certificates {
		if i == 0 { // a client that connects to an address sends no server name, and gets the first certificate
			for _, address := range c.Leaf.IPAddresses {
				hosts = append(hosts, address.String())
			}
		}
		hosts = append(hosts, c.Leaf.DNSNames...)
		// Many MQTT clients fall back to the common name. Without a dot it is usually a label such as "server".
		if name := c.Leaf.Subject.CommonName; len(c.Leaf.DNSNames)+len(c.Leaf.IPAddresses) == 0 && strings.Contains(name, ".") {
			hosts = append(hosts, name)
		}
	}
	return hosts
}

// Covers reports whether a certificate with the given hosts is valid for host.
func Covers(hosts []string, host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	return slices.ContainsFunc(hosts, func(h string) bool { return strings.EqualFold(h, host) || strings.EqualFold(h, "*."+parent) })
}
