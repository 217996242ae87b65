package client

import (
	"crypto/tls"

	"github.com/myelin-mqtt/myelin/internal/dial"
)

// TLSFiles lists the files and settings for a TLS configuration. The zero value trusts the system CAs and has no client
// certificate.
type TLSFiles struct {
	// CAs are files of trusted CA certificates (PEM or DER), or directories of such files. They replace the system CAs.
	CAs []string
	// Cert is a PEM file with the client's certificate and any intermediate certificates. Key is the PEM file with the
	// private key; if it is empty, Cert contains the key too. Password decrypts an encrypted key.
	Cert, Key string
	// PKCS12 is a .p12 or .pfx file with certificate and key, used instead of Cert and Key. Password decrypts it.
	PKCS12, Password string
	// ServerName is the host name expected in the server's certificate, also sent to the server (SNI). The default is
	// the host in the server's URL.
	ServerName string
	// ALPN lists the application protocols to offer, most preferred first, such as "mqtt".
	ALPN []string
	// Insecure disables verification of the server's certificate. Anyone on the network path can then read and change
	// the traffic.
	Insecure bool
	// AnyName accepts a certificate from a trusted CA even if it was issued for a different host name.
	AnyName bool
	// Ciphers selects the cipher suites for TLS 1.2 and older, in the syntax of `openssl ciphers`. The default is a
	// list of secure suites.
	Ciphers string
	// MinVersion and MaxVersion limit the TLS version: "1.2" or "1.3" ("1.0" or "1.1" for old servers). The defaults
	// are 1.2 and the newest version.
	MinVersion, MaxVersion string
}

// LoadTLS reads the files and returns a configuration for Options.TLS. Errors name the file; Hint may suggest a
// solution.
func LoadTLS(f TLSFiles) (*tls.Config, error) { return dial.LoadTLS(dial.TLSFiles(f)) }
