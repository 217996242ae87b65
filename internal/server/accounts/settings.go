package accounts

import (
	"cmp"
	"crypto"
	"crypto/rsa"
	"crypto/sha1" //nolint:gosec // Tasmota's fingerprint is defined with it
	"encoding/binary"
	"fmt"
	"math/big"
	"net"
	"strconv"
	"strings"
)

// Reach is how devices reach the broker.
type Reach struct {
	Hosts              []string         // IP addresses first
	TLSPort, PlainPort int              // 0: there is no such listener
	CA                 string           // in PEM, if the broker has an authority of its own
	Key                crypto.PublicKey // of the certificate from that authority
}

// Login is what one device needs to connect.
type Login struct {
	Reach
	User, Password, ClientID string
	Plain                    bool // it is to connect without TLS
}

// Settings returns the text that a person pastes into a device of this kind, and advice about it.
func (k Kind) Settings(l Login) (text string, notes []string) {
	l.Password = cmp.Or(l.Password, "PASSWORD") // one that was chosen is not shown
	if l.Plain = l.TLSPort == 0 || l.Plain && l.PlainPort != 0; l.Plain && l.PlainPort == 0 {
		return "", []string{"The broker has no TCP listener that other machines can reach."}
	}
	text, notes = k.settings(&l)
	if l.Plain {
		notes = append(notes, "This connection is not encrypted: others on the network can read the password.")
	}
	if len(l.Hosts) > 1 {
		notes = append(notes, "If the device cannot reach "+l.host()+", use one of "+strings.Join(l.Hosts[1:], ", ")+".")
	}
	return text, notes
}

func (l *Login) host() string {
	if len(l.Hosts) == 0 {
		return "localhost"
	}
	return l.Hosts[0]
}

func (l *Login) port() int {
	if l.Plain {
		return l.PlainPort
	}
	return l.TLSPort
}

func (l *Login) url() string {
	scheme := "mqtts://"
	if l.Plain {
		scheme = "mqtt://"
	}
	return scheme + net.JoinHostPort(l.host(), strconv.Itoa(l.port()))
}

// ownCA reports whether the device needs the certificate of the broker's authority.
func (l *Login) ownCA() bool { return !l.Plain && l.CA != "" }

const saveCA = "Save the certificate of the authority as myelin-ca.pem."

func tasmota(l *Login) (text string, notes []string) {
	// Tasmota splits a Backlog at semicolons, and replaces %06X and the like in the client identifier.
	client := l.User
	if l.ClientID != "" && !strings.ContainsAny(l.ClientID, ";%") {
		client = l.ClientID
	}
	text = fmt.Sprintf("Backlog MqttHost %s; MqttPort %d; MqttUser %s; MqttPassword %s; MqttClient %s; Topic %[3]s",
		l.host(), l.port(), l.User, l.Password, client)
	notes = []string{"Paste this line into the console of the device's web page."}
	if l.Plain {
		return text + "\n", notes
	}
	text += "; SetOption103 1"
	if key, ok := l.Key.(*rsa.PublicKey); ok {
		text += fmt.Sprintf("; SetOption132 1; MqttFingerprint1 % X", tasmotaFingerprint(key))
	} else if l.ownCA() {
		notes = append(notes, "Tasmota can only trust this broker if its key is RSA.")
	}
	return text + "\n", append(notes, "Tasmota's usual builds for the ESP8266 have no TLS. Add such a device as plain.")
}

// tasmotaFingerprint hashes ssh-rsa, the exponent and the modulus, each after its length.
func tasmotaFingerprint(key *rsa.PublicKey) [sha1.Size]byte {
	var b []byte
	for _, part := range [][]byte{[]byte("ssh-rsa"), big.NewInt(int64(key.E)).Bytes(), key.N.Bytes()} {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(part))), part...)
	}
	return sha1.Sum(b) //nolint:gosec // see the import
}

// yamlFields returns the section mqtt with the fields that all its users have, after some of their own.
func (l *Login) yamlFields(first, userKey string) string {
	text := fmt.Sprintf("mqtt:\n%s  %s: %q\n  password: %q\n", first, userKey, l.User, l.Password)
	if l.ClientID != "" {
		text += fmt.Sprintf("  client_id: %q\n", l.ClientID)
	}
	return text
}

func esphome(l *Login) (text string, notes []string) {
	text = l.yamlFields(fmt.Sprintf("  broker: %q\n  port: %d\n", l.host(), l.port()), "username")
	notes = []string{"Add this to the node's YAML file. The name of the node must be " + l.User + "."}
	if l.ownCA() {
		text += "  certificate_authority: |\n    " + strings.ReplaceAll(strings.TrimSpace(l.CA), "\n", "\n    ") + "\n"
	} else if !l.Plain {
		notes = append(notes, "Add the root certificate of the broker's issuer as certificate_authority.")
	}
	if !l.Plain {
		notes = append(notes, "TLS needs an ESP32 with the framework esp-idf. Add other devices as plain.")
	}
	return text, notes
}

func zigbee2mqtt(l *Login) (text string, notes []string) {
	text = l.yamlFields(fmt.Sprintf("  server: %q\n", l.url()), "user")
	notes = []string{"Put this into configuration.yaml."}
	if l.ownCA() {
		text += "  ca: /app/data/myelin-ca.pem\n"
		notes = append(notes, saveCA+" The path above is that of the data folder in zigbee2mqtt's container.")
	}
	return text, notes
}

func homeAssistant(l *Login) (text string, notes []string) {
	text = fmt.Sprintf("Broker: %s\nPort: %d\nUsername: %s\nPassword: %s\n", l.host(), l.port(), l.User, l.Password)
	notes = []string{"Enter these in Settings, Devices & services, Add integration, MQTT."}
	if l.ClientID != "" {
		text += "Client ID: " + l.ClientID + "\n"
	}
	if l.ownCA() {
		text += "Broker certificate validation: Custom\n"
		notes = append(notes, saveCA+" Upload it in the advanced options.")
	} else if !l.Plain {
		text += "Broker certificate validation: Auto\n"
	}
	return text, notes
}

func other(l *Login) (text string, notes []string) {
	more := ""
	if l.ClientID != "" {
		more = " -i '" + strings.ReplaceAll(l.ClientID, "'", `'\''`) + "'"
	}
	if l.ownCA() {
		more, notes = more+" --cafile myelin-ca.pem", []string{saveCA}
	}
	text = "URL: " + l.url() + "\n"
	for _, program := range []string{"myelin pub", "mosquitto_pub"} {
		text += fmt.Sprintf("%s -L '%s/devices/%s/hello' -u %[3]s -P %s%s -m hello\n", program, l.url(), l.User, l.Password, more)
	}
	return text, notes
}
