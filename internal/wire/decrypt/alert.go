package decrypt

import (
	"cmp"
	"crypto/tls"
	"fmt"
)

// Alert is the message with which one side ends a connection. [RFC 8446 6]
type Alert struct {
	FromClient bool
	Code       uint8 // unknown if the alert is encrypted
	Encrypted  bool
	Early      bool // the alert is encrypted, and its sender has sent no application data
}

// Name returns the alert's standard name and its number, such as "unknown_ca (48)".
func (a *Alert) Name() string {
	name := map[uint8]string{
		10: "unexpected_message", 20: "bad_record_mac", 21: "decryption_failed", 22: "record_overflow", 40: "handshake_failure",
		41: "no_certificate", 42: "bad_certificate", 43: "unsupported_certificate", 44: "certificate_revoked",
		45: "certificate_expired", 46: "certificate_unknown", 47: "illegal_parameter", 48: "unknown_ca", 49: "access_denied",
		50: "decode_error", 51: "decrypt_error", 70: "protocol_version", 71: "insufficient_security", 80: "internal_error",
		86: "inappropriate_fallback", 90: "user_canceled", 109: "missing_extension", 110: "unsupported_extension",
		112: "unrecognized_name", 113: "bad_certificate_status_response", 115: "unknown_psk_identity",
		116: "certificate_required", 120: "no_application_protocol",
	}[a.Code]
	return fmt.Sprintf("%s (%d)", cmp.Or(name, "of an unknown kind"), a.Code)
}

// alert records the first alert whose content is readable. It ignores warnings and close_notify.
func (s *Session) alert(d *side, body []byte) {
	const warning = 1
	if s.Alert == nil && body[0] != warning && body[1] != 0 {
		s.Alert = &Alert{FromClient: d == s.side(true), Code: body[1]}
	}
}

// detectAlert sets s.Alert if a record that cannot be decrypted appears to be a TLS alert.
//
// In TLS 1.2 the record type is visible. In TLS 1.3 the only clue is the record's size, but an MQTT PINGREQ or
// DISCONNECT has the same size. The size is therefore trusted only where these packets cannot occur: where the client's
// Finished message is expected, and in the server's first reply to that message.
func (s *Session) detectAlert(d *side, record []byte) {
	const alertSize = headerSize + 2 + 1 + 16 // with the real type and the authentication tag
	client := s.side(true)
	tls13 := s.server.version == tls.VersionTLS13
	turn := d == client || client.sealed > 0
	inSync := !s.sides[0].desynced && !s.sides[1].desynced
	early := d.data == 0 && s.chosen && client.greeted && inSync
	looksLikeAlert := tls13 && turn && early && len(record) == alertSize
	if s.Alert == nil && (record[0] == recordAlert || looksLikeAlert) {
		s.Alert = &Alert{FromClient: d == client, Encrypted: true, Early: early}
	}
	d.sealed++
	if record[0] == recordData && (turn || !tls13) {
		d.data++
	}
}

// Stage says how far a handshake has come.
type Stage uint8

// The stages of a handshake.
const (
	Begun    Stage = iota // the server has not sent its hello
	Offered               // the server has sent its hello; its certificate follows
	Accepted              // the client has sent its Finished
	Done                  // both sides have sent their Finished
)

// Stage returns the stage of the handshake.
func (s *Session) Stage() Stage {
	switch {
	case !s.chosen:
		return Begun
	case s.sides[0].sealed == 0:
		return Offered
	case s.sides[1].sealed == 0:
		return Accepted
	}
	return Done
}
