package dial

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// maxFile is the maximum size in bytes of a file that LoadTLS reads. A bundle of all public authorities is a tenth
// of that.
const maxFile = 4 << 20

// TLSFiles describes a TLS configuration; see client.TLSFiles.
type TLSFiles struct {
	CAs                    []string
	Cert, Key              string
	PKCS12, Password       string
	ServerName             string
	ALPN                   []string
	Insecure               bool
	AnyName                bool
	Ciphers                string
	MinVersion, MaxVersion string
}

// LoadTLS reads the files and returns a TLS configuration. Errors name the file; Hint may suggest a solution.
func LoadTLS(f TLSFiles) (*tls.Config, error) {
	c := &tls.Config{ServerName: f.ServerName, NextProtos: f.ALPN, InsecureSkipVerify: f.Insecure}
	for _, p := range f.ALPN {
		if p == "" || len(p) > 255 {
			return nil, fmt.Errorf("ALPN protocol %q: the length must be 1 to 255 bytes", shorten(p))
		}
	}
	var err error
	if c.MinVersion, err = version(f.MinVersion, tls.VersionTLS12); err != nil {
		return nil, err
	}
	if c.MaxVersion, err = version(f.MaxVersion, 0); err != nil {
		return nil, err
	}
	if c.MaxVersion != 0 && c.MaxVersion < c.MinVersion {
		if f.MinVersion != "" {
			return nil, fmt.Errorf("maximum TLS version %s is below the minimum version %s", f.MaxVersion, f.MinVersion)
		}
		c.MinVersion = c.MaxVersion
	}
	if len(f.CAs) > 0 {
		if c.RootCAs, err = authorities(f.CAs); err != nil {
			return nil, err
		}
	}
	if f.Ciphers != "" {
		if c.CipherSuites, err = cipherSuites(f.Ciphers); err != nil {
			return nil, err
		}
	}
	if f.AnyName && !f.Insecure {
		c.InsecureSkipVerify = true
		c.VerifyConnection = verifyChain(c.RootCAs)
	}
	var own tls.Certificate
	switch {
	case f.PKCS12 != "" && (f.Cert != "" || f.Key != ""):
		return nil, errors.New("the client certificate is given both as PEM and as PKCS#12: use only one")
	case f.PKCS12 != "":
		own, err = loadPKCS12(f.PKCS12, f.Password)
	case f.Cert != "":
		own, err = loadPEM(f.Cert, cmp.Or(f.Key, f.Cert), f.Password)
	case f.Key != "":
		return nil, errors.New("a private key is given without a client certificate")
	default:
		return c, nil
	}
	if err != nil {
		return nil, err
	}
	c.Certificates = []tls.Certificate{own}
	return c, nil
}

// verifyChain returns a function that verifies a server's certificate except for its name. If roots is nil, the
// system's authorities are trusted.
func verifyChain(roots *x509.CertPool) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		_, err := trustedChains(s, roots)
		return err
	}
}

// trustedChains returns the valid chains from a server's certificate to roots. It does not check the name.
func trustedChains(s tls.ConnectionState, roots *x509.CertPool) ([][]*x509.Certificate, error) {
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range s.PeerCertificates[1:] {
		o.Intermediates.AddCert(c)
	}
	chains, err := s.PeerCertificates[0].Verify(o)
	if err != nil {
		return nil, &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
	}
	return chains, nil
}

func version(s string, none uint16) (uint16, error) {
	switch strings.TrimPrefix(strings.ToLower(s), "tlsv") {
	case "":
		return none, nil
	case "1.0", "1":
		return tls.VersionTLS10, nil
	case "1.1":
		return tls.VersionTLS11, nil
	case "1.2":
		return tls.VersionTLS12, nil
	case "1.3":
		return tls.VersionTLS13, nil
	}
	return 0, fmt.Errorf("unknown TLS version %q: use 1.0, 1.1, 1.2 or 1.3", shorten(s))
}

// fileError is an error about a file, with an optional hint.
type fileError struct {
	what, name string
	err        error
	hint       string
}

func (e *fileError) Error() string {
	return fmt.Sprintf("read %s %s: %s", e.what, e.name, readable.Cause(e.err))
}

func (e *fileError) Unwrap() error { return e.err }

// Hint suggests what to do.
func (e *fileError) Hint() string {
	switch {
	case e.hint != "":
		return e.hint
	case errors.Is(e.err, fs.ErrNotExist):
		return "check the path: in a configuration file it starts at the folder of that file, elsewhere at the working directory"
	case errors.Is(e.err, fs.ErrPermission):
		return "this user is not allowed to read the file"
	}
	return ""
}

// read reads a file of limited size.
func read(what, name string) ([]byte, error) {
	b, err := readable.File(name, maxFile)
	if err != nil {
		return nil, &fileError{what: what, name: name, err: err}
	}
	if text, _ := readable.Text(b); bytes.Contains(text, []byte("-----BEGIN ")) { // PEM is text, other formats are binary
		return text, nil
	}
	return b, nil
}

const whatCA = "CA certificate"

// authorities reads the certificates of trusted authorities.
func authorities(names []string) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	for _, name := range names {
		add := addFile
		if fi, err := os.Stat(name); err == nil && fi.IsDir() {
			add = addFolder
		}
		if err := add(pool, name); err != nil {
			return nil, err
		}
	}
	return pool, nil
}

func addFile(pool *x509.CertPool, name string) error {
	b, err := read(whatCA, name)
	if err != nil {
		return err
	}
	certs, err := certificates(b)
	if err != nil {
		return &fileError{what: whatCA, name: name, err: err}
	}
	if len(certs) == 0 {
		return &fileError{what: whatCA, name: name, err: errors.New("the file contains no certificate"),
			hint: "a PEM certificate begins with the line -----BEGIN CERTIFICATE-----"}
	}
	for _, c := range certs {
		pool.AddCert(c)
	}
	return nil
}

// addFolder adds the certificates of all files in a folder and ignores files without certificates.
func addFolder(pool *x509.CertPool, folder string) error {
	entries, err := os.ReadDir(folder)
	if err != nil {
		return &fileError{what: whatCA + "s", name: folder, err: err}
	}
	found := false
	for _, d := range entries {
		name := filepath.Join(folder, d.Name())
		if fi, err := os.Stat(name); err != nil || !fi.Mode().IsRegular() || fi.Size() > maxFile {
			continue
		}
		b, err := read(whatCA, name)
		if err != nil {
			return err
		}
		certs, err := certificates(b)
		if err != nil {
			continue // for example a private key or a text file
		}
		for _, c := range certs {
			pool.AddCert(c)
			found = true
		}
	}
	if !found {
		return &fileError{what: whatCA + "s", name: folder, err: errors.New("no file in the folder contains a certificate")}
	}
	return nil
}

// certificates parses PEM certificates or one DER certificate.
func certificates(b []byte) ([]*x509.Certificate, error) {
	if !bytes.Contains(b, []byte("-----BEGIN ")) {
		if c, err := x509.ParseCertificate(b); err == nil {
			return []*x509.Certificate{c}, nil
		}
		return nil, nil
	}
	var all []*x509.Certificate
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate %d in the file: %w", len(all)+1, err)
		}
		all = append(all, c)
	}
	return all, nil
}

// loadPEM reads a certificate and its private key.
func loadPEM(certFile, keyFile, password string) (tls.Certificate, error) {
	cert, err := read("client certificate", certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := read("private key", keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	if !bytes.Contains(cert, []byte("-----BEGIN CERTIFICATE-----")) {
		e := &fileError{what: "client certificate", name: certFile, err: errors.New("the file contains no PEM certificate")}
		if _, err := x509.ParseCertificate(cert); err == nil {
			e.hint = fmt.Sprintf("the file is in DER format: `openssl x509 -inform der -in %s` converts it to PEM", certFile)
		}
		return tls.Certificate{}, e
	}
	if key, err = plainKey(keyFile, key, password); err != nil {
		return tls.Certificate{}, err
	}
	own, err := tls.X509KeyPair(cert, key)
	if err != nil {
		// The prefix is redundant.
		e := &fileError{what: "client certificate", name: certFile, err: errors.New(strings.TrimPrefix(err.Error(), "tls: "))}
		if strings.Contains(err.Error(), "does not match") {
			e.hint = fmt.Sprintf("%s is the key of another certificate; the client's certificate must come first in its file", keyFile)
		}
		return tls.Certificate{}, e
	}
	return own, nil
}

// plainKey returns the content of a PEM key file, decrypted if necessary.
func plainKey(name string, file []byte, password string) ([]byte, error) {
	for block, rest := pem.Decode(file); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case !strings.HasSuffix(block.Type, "PRIVATE KEY"):
		case block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED"):
			return decrypt(name, block, password)
		case block.Type == "OPENSSH PRIVATE KEY":
			return nil, &fileError{what: "private key", name: name, err: errors.New("the file contains an OpenSSH key"),
				hint: "TLS needs the private key that belongs to the certificate"}
		default:
			return file, nil
		}
	}
	return nil, &fileError{what: "private key", name: name, err: errors.New("the file contains no PEM key"),
		hint: "a PEM key begins with the line -----BEGIN PRIVATE KEY-----"}
}

// Errors of encrypted keys and PKCS#12 files.
var (
	ErrNoPassword = errors.New("the file is encrypted and no password is given")
	ErrPassword   = errors.New("wrong password")
)

const givePassword = "give the password with which the file was encrypted"

// decrypt returns an encrypted key as unencrypted PEM.
func decrypt(name string, block *pem.Block, password string) ([]byte, error) {
	bad := func(err error, hint string) ([]byte, error) {
		return nil, &fileError{what: "private key", name: name, err: err, hint: hint}
	}
	if password == "" {
		return bad(ErrNoPassword, givePassword)
	}
	if block.Type != "ENCRYPTED PRIVATE KEY" { // the old format of OpenSSL
		//lint:ignore SA1019 it is weak, and there are such keys
		der, err := x509.DecryptPEMBlock(block, []byte(password))
		if err != nil {
			return bad(ErrPassword, givePassword)
		}
		return pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: der}), nil
	}
	key, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password))
	if err != nil {
		if strings.Contains(err.Error(), "incorrect password") {
			return bad(ErrPassword, givePassword)
		}
		return bad(fmt.Errorf("cannot decrypt the key: %w", err),
			fmt.Sprintf("`openssl pkey -in %s -aes256 -out new.key` converts it to a common encryption", name))
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return bad(err, "")
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// loadPKCS12 reads certificate, chain and key from one file.
func loadPKCS12(name, password string) (tls.Certificate, error) {
	const what = "PKCS#12 file"
	b, err := read(what, name)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, cert, chain, err := pkcs12.DecodeChain(b, password)
	if err != nil {
		e := &fileError{what: what, name: name, err: errors.New(strings.TrimPrefix(err.Error(), "pkcs12: "))}
		switch {
		case errors.Is(err, pkcs12.ErrIncorrectPassword) && password == "":
			e.err = ErrNoPassword
			e.hint = givePassword
		case errors.Is(err, pkcs12.ErrIncorrectPassword):
			e.err = ErrPassword
			e.hint = givePassword
		case bytes.HasPrefix(b, []byte("-----BEGIN ")):
			e.err = errors.New("the file is in PEM format")
			e.hint = "use the options for PEM files"
		default:
			e.hint = "the file must contain one private key and its certificate: `openssl pkcs12 -info -in " + name + "` shows the content"
		}
		return tls.Certificate{}, e
	}
	own := tls.Certificate{PrivateKey: key, Leaf: cert, Certificate: [][]byte{cert.Raw}}
	for _, c := range chain {
		own.Certificate = append(own.Certificate, c.Raw)
	}
	return own, nil
}
