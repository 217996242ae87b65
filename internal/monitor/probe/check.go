package probe

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// Check is the configuration of a probe. Each field's zero value is its default.
//
// Topics, messages, the client identifier and user properties may contain placeholders, which are replaced in each run.
// {run} is the run's number, and {time} is its start time. {nonce} is a unique sequence of letters and digits.
// {location} and {name} are the probe's location and name.
type Check struct {
	// Name, Description and Labels appear in results, alerts and status pages.
	Name        string            `key:"name"`
	Description string            `key:"description"`
	Labels      map[string]string `key:"labels"`
	// Kind is what the probe tests. The default is `roundtrip`.
	Kind string `key:"kind"`
	// Target is the URL of the server: `mqtt://`, `mqtts://`, `ws://`, `wss://` or `unix://`; for the kind `http`,
	// `http://` or `https://`.
	Target string `key:"target"`

	// Publish is the topic to publish to. The default is a unique topic under `myelin-probe/` for each run.
	Publish string `key:"publish"`
	// Subscribe is the topic filter to subscribe to. The default is the `publish` topic. For the kinds `silence`,
	// `online` and `value`, further levels may follow `#`.
	Subscribe string `key:"subscribe"`
	// Message, MessageFile and MessageJSON define the payload: a string, the contents of a file, or a string that must
	// be valid JSON after placeholders are replaced. The default is the nonce.
	Message     string `key:"message"`
	MessageFile string `key:"message_file"`
	MessageJSON string `key:"message_json"`
	// Keys is the key file that `myelin key` created for the probe's device, used to encrypt and decrypt payloads, or a
	// directory with one `LOCATION.keys` file per location. KeysPrefix is the prefix that a bridge adds to topics, or
	// `PREFIX=ORIGINAL` if the bridge replaces another prefix.
	Keys       string `key:"keys"`
	KeysPrefix string `key:"keys_prefix"`
	// Size is the length of the default payload in bytes.
	Size int `key:"size"`
	// QoS applies to messages and subscriptions. The default is 1.
	QoS *packet.QoS `key:"qos"`

	// Count is the number of messages for kinds that send several. The default is 100 for `qos`, and 10 for `session`
	// and `shared`.
	Count int `key:"count"`
	// Cut interrupts the subscriber's connection halfway through the run, for the kind `qos`.
	Cut bool `key:"cut"`
	// Silent is how long a device may be silent (kind `silence`) or offline (kind `online`). Devices lists devices that
	// must exist even if no message from them has been received. Listen is how long each run listens before it
	// evaluates the devices; by default it only evaluates messages since the last run.
	Silent  time.Duration `key:"silent"`
	Devices []string      `key:"devices"`
	Listen  time.Duration `key:"listen"`
	// ForgetAfter is the time that an unlisted device may be silent or offline before the probe forgets it. By default,
	// the device counts until it returns or an operator removes it.
	ForgetAfter time.Duration `key:"forget_after"`
	// Offline is the condition under which a state message means offline, for the kind `online`. The default recognizes
	// the payloads that common devices send.
	Offline string `key:"offline"`
	// Field lists the paths of the values that the kind `value` checks, such as `ENERGY.Power`. By default, the value
	// is the whole payload.
	Field []string `key:"field"`
	// Above, Below and Is define which values match. Use `above` and `below` together to detect a value outside a
	// range. If `silent` is set instead, a value matches when it has not been updated for that long.
	Above *float64 `key:"above"`
	Below *float64 `key:"below"`
	Is    string   `key:"is"`
	// AboveAttribute and BelowAttribute name the attribute of a device's stored user that holds its limit. Use them
	// instead of `above` and `below`.
	AboveAttribute string `key:"above_attribute"`
	BelowAttribute string `key:"below_attribute"`
	// Role and Attribute restrict the kind `value` to the devices whose stored user has one of these roles and all of
	// these attributes, such as `{site: north}`.
	Role      []string          `key:"role"`
	Attribute map[string]string `key:"attribute"`
	// Time and TimeZone give the kind `value` the time of a reading, as for a sink. By default, the arrival counts.
	Time     string `key:"time"`
	TimeZone string `key:"time_zone"`
	// Each is an expression that returns a list, as for a sink. `field` is then a path in each element, and ItemName is
	// an expression for the name of the element's device. The default is its `id`, `device`, `sensor`, `name` or `mac`.
	Each     string `key:"each"`
	ItemName string `key:"item_name"`
	// For is how long a value must meet the condition before it matches. By default, it matches immediately.
	For time.Duration `key:"for"`
	// Severity is `critical` or `warning`, for the alert of the kind `value`. The default is `critical`.
	Severity string `key:"severity"`
	// Retained makes the kind `subscribe` wait for a retained message.
	Retained bool `key:"retained"`

	// Version is the MQTT version: 5.0, 3.1.1 or 3.1. The default is 5.0, with a fallback to 3.1.1.
	Version string `key:"version"`
	// KeepAlive must be in whole seconds. The default is 60 s.
	KeepAlive time.Duration `key:"keep_alive"`
	// ClientID is the client ID, for servers that accept only certain IDs. Additional clients in a run append a number.
	// The default is unique for each run.
	ClientID string `key:"client_id"`
	// UserProperties are added to CONNECT and PUBLISH packets in MQTT 5.0, and to the headers of HTTP requests.
	UserProperties map[string]string `key:"user_properties"`

	// The user name and the password can be read from a file or an environment variable. Only the user name can be
	// given directly.
	Username     string `key:"username"`
	UsernameFile string `key:"username_file"`
	UsernameEnv  string `key:"username_env"`
	PasswordFile string `key:"password_file"`
	PasswordEnv  string `key:"password_env"`

	// CA lists files or directories with trusted CA certificates, which are used instead of the system's CAs.
	CA []string `key:"ca"`
	// Cert and Key are PEM files with the client certificate and private key. PKCS12 is a file that contains both. The
	// key's password is read from a file or an environment variable.
	Cert            string `key:"cert"`
	Key             string `key:"key"`
	PKCS12          string `key:"p12"`
	KeyPasswordFile string `key:"key_password_file"`
	KeyPasswordEnv  string `key:"key_password_env"`
	// ServerName is the host name expected in the server's certificate. The default is the target's host name.
	ServerName string `key:"server_name"`
	// ALPN lists the application protocols for the TLS handshake, most preferred first. AWS IoT accepts MQTT on port
	// 443 with `x-amzn-mqtt-ca` (client certificate) or `mqtt` (custom authentication).
	ALPN []string `key:"alpn"`
	// Insecure disables verification of the server's certificate.
	Insecure bool `key:"insecure"`

	// Family can be set to 4 or 6 to use only IPv4 or IPv6.
	Family int `key:"family"`
	// Timeout limits the duration of a run. The default is 30 s plus the phase timeouts and the listening time.
	Timeout time.Duration `key:"timeout"`
	// Timeouts limits the duration of individual phases, such as `{delivery: 1m}`. The default is 5 s.
	Timeouts map[Phase]time.Duration `key:"timeouts"`
	// Assert lists conditions that must be true after an otherwise successful run.
	Assert []string `key:"assert"`

	// ValueTitle is the name by which a stored rule calls its declared value. It is not a setting.
	ValueTitle string
}

// KindValue is the kind of a rule.
const KindValue = "value"

// IsRule reports whether the probe judges the values of devices.
func (c *Check) IsRule() bool { return c.Kind == KindValue }
