package reading

import (
	"bytes"
	"slices"
	"strings"
)

// Some devices report a password or the code of a lock beside their readings and alarms. Whatever stores such a report
// replaces only the secret, so that the rest remains.

// Mask replaces a secret.
const Mask = "***"

// passwordEndings are the endings of the keys of passwords. Not every key that ends in _pass has one: see low_pass.
var passwordEndings = []string{
	"password", "Password", "PASSWORD", "passphrase", "Passphrase", "passPhrase", "PassPhrase", "PASSPHRASE",
	"pwd", "Pwd", "PWD", "psk", "Psk", "PSK", "wifi_pass", "mqtt_pass", "ota_pass", "gw_pass",
}

// modulations end like the key of a pre-shared key.
var modulations = []string{"bpsk", "BPSK", "qpsk", "QPSK"}

// codeKeys are the names that zigbee2mqtt and Z-Wave JS give to the codes of locks and keypads.
var codeKeys = []string{"action_code", "pin_code", "userCode", "adminCode", "masterCode"}

// keyEndings has a part of each secret key in JSON. Few payloads contain one, and only those are scanned.
var keyEndings = [][]byte{
	[]byte(`assword"`), []byte(`ASSWORD"`), []byte(`hrase"`), []byte(`HRASE"`), []byte(`wd"`), []byte(`WD"`), []byte(`sk"`), []byte(`SK"`),
	[]byte(`_pass"`), []byte(`n_code"`), []byte(`Code"`),
}

// flags are the values of a switch or of an unset field.
var flags = []string{"", "true", "false", "on", "off", "null", "none"}

// maxCountDigits is the length of the longest number that is taken for a count rather than a password.
const maxCountDigits = 3

// MaskSecrets returns the payload with Mask in place of each secret. It never changes its argument, and returns it if
// there is nothing to replace. Masking a second time changes nothing.
//
// A secret is a string or number under a secret key in JSON, the whole payload of a topic that is named after such a
// key, or the password in a URL. All other bytes stay. The JSON need not be valid, because some firmware writes nan or
// truncates its messages.
func MaskSecrets(topic string, payload []byte) []byte {
	if key := keyOfTopic(topic); IsSecretKey(key) && isSecret(key, string(payload)) {
		return []byte(Mask)
	}
	return maskURLs(maskFields(payload))
}

func maskFields(payload []byte) []byte {
	hasEnding := func(ending []byte) bool { return bytes.Contains(payload, ending) }
	if !startsAsJSON(payload) || !slices.ContainsFunc(keyEndings, hasEnding) {
		return payload
	}
	var masked []byte
	copied := 0
	for at := 0; at < len(payload); {
		if payload[at] != '"' {
			at++
			continue
		}
		key := payload[at : at+stringLength(payload[at:])]
		at += len(key)
		value, isKey := bytes.CutPrefix(skipSpace(payload[at:]), []byte(":"))
		if !isKey {
			continue
		}
		value = skipSpace(value)
		key = key[1 : len(key)-1]
		n := secretLength(string(key), value)
		if n == 0 {
			continue
		}
		at = len(payload) - len(value)
		masked = append(masked, payload[copied:at]...)
		masked = append(masked, `"`+Mask+`"`...)
		at += n
		copied = at
	}
	if masked == nil {
		return payload
	}
	return append(masked, payload[copied:]...)
}

// IsSecret reports whether r may be a secret that has not been masked. Without the rest of its message, that includes
// each number under the key of a code.
func (r *Reading) IsSecret() bool {
	if strings.Contains(r.Text, "://") && string(maskURLs([]byte(r.Text))) != r.Text {
		return true
	}
	return isSecret(keyOfTopic(r.Topic), r.Text) || isSecret(r.Path[strings.LastIndexByte(r.Path, '.')+1:], r.Text)
}

// IsSecretKey reports whether a key in JSON, or a level of a topic, is the name of a password or a code.
func IsSecretKey(key string) bool { return isCodeKey(key) || isPasswordKey(key) }

// IsFlag reports whether a value, with or without its quotes, is empty or only says on or off. Such a value is no
// secret, even under a key such as require_password.
func IsFlag(value string) bool {
	value = unquoted(value)
	return slices.ContainsFunc(flags, func(flag string) bool { return strings.EqualFold(value, flag) })
}

// isSecret reports whether a value must be masked under this key. A short number under a key such as wrong_password
// counts something.
func isSecret(key, value string) bool {
	if !IsSecretKey(key) || IsFlag(value) || unquoted(value) == Mask {
		return false
	}
	isCount := len(value) <= maxCountDigits && strings.Trim(value, numberCharacters) == ""
	return isCodeKey(key) || !isCount
}

const numberCharacters = "0123456789+-.eE"

func unquoted(value string) string { return strings.TrimSuffix(strings.TrimPrefix(value, `"`), `"`) }

func isPasswordKey(key string) bool {
	hasEnding := func(ending string) bool { return strings.HasSuffix(key, ending) }
	return slices.ContainsFunc(passwordEndings, hasEnding) && !slices.ContainsFunc(modulations, hasEnding)
}

func isCodeKey(key string) bool { return slices.Contains(codeKeys, key) }

// keyOfTopic returns the name of the field that a topic has as its whole payload. That is its last level, unless
// ESPHome has appended state, or Z-Wave JS the number of a user. zigbee2mqtt joins nested keys with hyphens.
func keyOfTopic(topic string) string {
	topic = strings.TrimSuffix(topic, "/state")
	if field, isNumbered := strings.CutSuffix(strings.TrimRight(topic, "0123456789"), "/"); isNumbered {
		topic = field
	}
	return topic[max(strings.LastIndexByte(topic, '/'), strings.LastIndexByte(topic, '-'))+1:]
}

// startsAsJSON protects binary formats with embedded JSON, in which no length may change.
func startsAsJSON(payload []byte) bool {
	text := skipSpace(trim(payload))
	return len(text) > 0 && (text[0] == '{' || text[0] == '[')
}

func skipSpace(text []byte) []byte { return bytes.TrimLeft(text, " \t\r\n") }

// secretLength returns the length of the JSON value at the start of text, or 0 if it is no secret under this key.
func secretLength(key string, text []byte) int {
	if !IsSecretKey(key) || len(text) == 0 {
		return 0
	}
	n := len(text) - len(bytes.TrimLeft(text, numberCharacters))
	if text[0] == '"' {
		n = stringLength(text)
	}
	if !isSecret(key, string(text[:n])) {
		return 0
	}
	return n
}

// stringLength returns the length of the JSON string at the start of text, with its quotes. A truncated string takes
// the rest of text.
func stringLength(text []byte) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}
