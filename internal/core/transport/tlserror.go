package transport

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
)

// Alerts [RFC 8446 6].
const (
	alertCloseNotify            tls.AlertError = 0
	alertBadRecordMAC           tls.AlertError = 20
	alertHandshakeFailure       tls.AlertError = 40
	alertBadCertificate         tls.AlertError = 42
	alertUnsupportedCertificate tls.AlertError = 43
	alertCertificateRevoked     tls.AlertError = 44
	alertCertificateExpired     tls.AlertError = 45
	alertCertificateUnknown     tls.AlertError = 46
	alertUnknownCA              tls.AlertError = 48
	alertProtocolVersion        tls.AlertError = 70
	alertInternalError          tls.AlertError = 80
	alertUserCanceled           tls.AlertError = 90
	alertBadCertificateStatus   tls.AlertError = 113
)

// Package tls reports an alert as a net.OpError with one of these operations.
const (
	remoteAlert = "remote error"
	localAlert  = "local error"
)

// recordScanner follows the records of one direction of a handshake, up to the first alert that is not encrypted.
type recordScanner struct {
	first   byte // the type of the first record, or 0
	alerted bool
	alert   tls.AlertError

	head []byte // the header of the current record so far, followed by the body of an alert
	skip int    // bytes up to the next record
}

// scan processes the next bytes.
func (r *recordScanner) scan(b []byte) {
	const (
		headerSize = 5
		alertSize  = 2 // level and number; an encrypted alert is longer
	)
	for !r.alerted && len(b) > r.skip {
		if r.head == nil {
			r.first = b[0]
		}
		r.head = append(r.head, b[r.skip])
		b = b[r.skip+1:]
		r.skip = 0
		if len(r.head) < headerSize {
			continue
		}
		size := int(binary.BigEndian.Uint16(r.head[3:]))
		if r.head[0] != alertRecord || size != alertSize {
			r.head = r.head[:0]
			r.skip = size
		} else if len(r.head) == headerSize+alertSize {
			r.alerted = true
			r.alert = tls.AlertError(r.head[headerSize+1])
		}
	}
	r.skip = max(r.skip-len(b), 0)
}

// failure explains a handshake that has ended with an error. hasCertificate means that package tls has accepted the
// chain of a client certificate.
func (h *handshake) failure(hasCertificate bool) *tlsError {
	err := h.result
	own, hasOwn := alertIn(err, localAlert)
	_, badHeader := errors.AsType[tls.RecordHeaderError](err)
	if h.received.alerted && (own == alertBadRecordMAC || badHeader) {
		// In TLS 1.3, OpenSSL does not encrypt an alert about the certificate, but package tls tries to decrypt it.
		// An old client puts its own version into the header of an alert.
		err = &net.OpError{Op: remoteAlert, Err: h.received.alert}
	}
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	helloRefused := h.sent.first == alertRecord
	alert, hasAlert := alertIn(err, remoteAlert)
	kind := cause.TLSFailed
	switch {
	case hasAlert:
		kind = kindOfAlert(alert)
	case helloRefused && h.sent.alert == alertProtocolVersion:
		kind = cause.NoCommonVersion
	case helloRefused && h.sent.alert == alertHandshakeFailure:
		kind = cause.NoCommonCipher
	case h.received.first != handshakeRecord:
		kind = cause.NotTLS
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		kind = cause.LeftInHandshake
	case hasOwn, badHeader: // a damaged record
	case unverified, hasCertificate: // after the chain come the revocation lists and the client's signature
		kind = cause.BadClientCertificate
	// The next two errors have no type, and TLS 1.3 encrypts their alerts.
	case strings.Contains(err.Error(), "failed to parse client certificate"):
		kind = cause.BadClientCertificate
	case strings.Contains(err.Error(), "didn't provide a certificate"):
		kind = cause.NoClientCertificate
	}
	if kind == cause.LeftInHandshake {
		err = errLeftInHandshake
	}
	return &tlsError{kind, err}
}

// alertIn returns the alert that an error of package tls reports. op is remoteAlert or localAlert.
func alertIn(err error, op string) (_ tls.AlertError, ok bool) {
	e, ok := errors.AsType[*net.OpError](err)
	if !ok || e.Op != op {
		return 0, false
	}
	number := reflect.ValueOf(e.Err) // its type is not exported
	if number.Kind() != reflect.Uint8 {
		return 0, false
	}
	return tls.AlertError(number.Uint()), true
}

// kindOfAlert returns what an alert of the client means.
func kindOfAlert(alert tls.AlertError) cause.Kind {
	switch alert {
	case alertCloseNotify, alertUserCanceled:
		return cause.LeftInHandshake
	case alertUnknownCA:
		return cause.UnknownAuthority
	case alertBadCertificate, alertUnsupportedCertificate, alertCertificateRevoked, alertCertificateExpired, alertCertificateUnknown,
		alertBadCertificateStatus:
		return cause.CertificateRejected
	case alertInternalError:
		return cause.ClientError
	case alertProtocolVersion:
		return cause.NoCommonVersion
	}
	return cause.TLSFailed
}

// tlsError ends a connection whose handshake has failed. It implements cause.Error.
type tlsError struct {
	kind cause.Kind
	err  error
}

func (e *tlsError) Error() string         { return "tls handshake: " + e.err.Error() + e.hint() }
func (e *tlsError) Unwrap() error         { return e.err }
func (e *tlsError) CauseKind() cause.Kind { return e.kind }

// hint returns the advice that follows the error in the log, or "".
func (e *tlsError) hint() string {
	switch e.kind {
	case cause.NotTLS:
		return "; switch TLS on in the client, or use a port without TLS"
	case cause.SlowHandshake:
		return "; if the device is slow, raise limits.connect_timeout"
	case cause.UnknownAuthority, cause.CertificateRejected:
		return "; the client rejects the broker's certificate: check its authority, the host name and its clock"
	case cause.LeftInHandshake, cause.ClientError:
		return "; it may reject the broker's certificate: check its authority, the host name and its clock"
	}
	if _, offered, ok := strings.Cut(e.err.Error(), "no cipher suite supported by both"); ok {
		return suitesHint(offered)
	}
	if unknown, ok := errors.AsType[x509.UnknownAuthorityError](e.err); ok && unknown.Cert != nil {
		return fmt.Sprintf(": %.64q is signed by %.64q; if that authority is yours, add it to tls.client_ca, "+
			"or let the client send its chain", unknown.Cert.Subject.CommonName, unknown.Cert.Issuer.CommonName)
	}
	return ""
}

// suitesHint returns advice for a client whose cipher suites were all refused. offered is the end of the error message
// from package tls, which lists the suites in the form [c02f ff].
func suitesHint(offered string) string {
	_, list, _ := strings.Cut(offered, "[")
	var names string
	for s := range strings.FieldsSeq(strings.TrimSuffix(list, "]")) {
		if id, err := strconv.ParseUint(s, 16, 16); err == nil {
			names += tls.CipherSuiteName(uint16(id))
		}
	}
	const rsa = "; the client has only cipher suites for RSA: use an RSA certificate"
	switch {
	case strings.Contains(names, "_ECDSA_"):
	case strings.Contains(names, "TLS_ECDHE_RSA_"):
		return rsa
	case strings.Contains(names, "TLS_RSA_"):
		return rsa + " and set tls.rsa_key_exchange"
	}
	return "; tls.rsa_key_exchange allows those of old devices"
}
