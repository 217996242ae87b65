package mosquittotools

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// option is an option of mosquitto_pub, mosquitto_sub and mosquitto_rr.
type option struct {
	names string // separated by spaces
	// tools are p, s and r, for mosquitto_pub, mosquitto_sub and mosquitto_rr.
	tools string
	// value is the name of the option's value in errors; empty if it has none.
	value string
	set   func(s *settings, value string) error
	help  string
}

// options returns all options except -D, which has several values.
func options() []option {
	return slices.Concat(serverOptions(), sessionOptions(), tlsOptions(), willOptions(), publishOptions(), subscribeOptions(), []option{
		{"-d --debug", "psr", "", flag(func(s *settings) *bool { return &s.debug }), "print each packet"},
		{"--quiet", "psr", "", flag(func(s *settings) *bool { return &s.quiet }), "print no errors that happen while it runs"},
		{"--help", "psr", "", func(*settings, string) error { return errHelp }, "print this help"},
		{"--version", "psr", "", func(*settings, string) error { return errVersion }, "print the version"},
	})
}

func text(field func(s *settings) *string) func(*settings, string) error {
	return func(s *settings, v string) error {
		*field(s) = v
		return nil
	}
}

func flag(field func(s *settings) *bool) func(*settings, string) error {
	return func(s *settings, _ string) error {
		*field(s) = true
		return nil
	}
}

func serverOptions() []option {
	return []option{
		{"-h --host", "psr", "host", func(s *settings, v string) error { s.host = strings.TrimSpace(v); return nil }, "host name or address of the server; default: localhost"},
		{"-p --port", "psr", "port", (*settings).setPort, "its port; default: 1883, and 8883 with mqtts://"},
		{"--unix", "psr", "path", text(func(s *settings) *string { return &s.unix }), "Unix socket of the server"},
		{"-L --url", "psr", "URL", (*settings).setURL, "all at once: mqtt://user:password@host:port/topic, or mqtts://"},
		{"-A", "psr", "address", text(func(s *settings) *string { return &s.bind }), "address of this machine to connect from"},
		{"--proxy", "psr", "proxy", (*settings).setProxy, "SOCKS5 proxy: socks5h://user:password@host:port"},
		{"--nodelay", "psr", "", func(*settings, string) error { return nil }, "send small packets at once, which is always done"},
	}
}

func (s *settings) setPort(v string) error {
	n := leadingInt(v)
	if n < 0 || n > math.MaxUint16 {
		return misusef("invalid port: %s", v)
	}
	s.port = n
	return nil
}

func sessionOptions() []option {
	return []option{
		{"-i --id", "psr", "id", func(s *settings, v string) error {
			if s.idPrefix != "" {
				return misusef("-i and -I exclude each other")
			}
			s.id, s.hasID = v, true
			return nil
		}, "client identifier"},
		{"-I --id-prefix", "psr", "id prefix", func(s *settings, v string) error {
			if s.hasID {
				return misusef("-i and -I exclude each other")
			}
			s.idPrefix = v
			return nil
		}, "client identifier made of this prefix and the process identifier"},
		{"-u --username", "psr", "username", func(s *settings, v string) error { s.username, s.hasUser = v, true; return nil }, "user name"},
		{"-P --pw", "psr", "password", func(s *settings, v string) error { s.password, s.hasPass = v, true; return nil }, "password"},
		{"-V --protocol-version", "psr", "version", (*settings).setVersion, "mqttv5, mqttv311 or mqttv31; default: mqttv311, and mqttv5 for mosquitto_rr"},
		{"-k --keepalive", "psr", "keepalive", func(s *settings, v string) error {
			n := leadingInt(v)
			if n < 5 || n > math.MaxUint16 {
				return misusef("invalid keepalive: it is between 5 and 65535 seconds")
			}
			s.keepAlive = time.Duration(n) * time.Second
			return nil
		}, "seconds of silence before a ping; default: 60"},
		{"-c --disable-clean-session", "psr", "", flag(func(s *settings) *bool { return &s.persistent }), "resume the session that the server has for this client, and leave it there"},
		{"-x", "psr", "session expiry interval", (*settings).setExpiry, "seconds that the server keeps the session (MQTT 5); -1: forever"},
		{"-M", "psr", "number of messages", func(s *settings, v string) error {
			n := leadingInt(v)
			if n < 1 {
				return misusef("the number of messages in flight must be greater than 0")
			}
			s.inflight = uint16(min(n, math.MaxUint16))
			return nil
		}, "messages of QoS 1 and 2 in flight at most; default: 20"},
	}
}

func (s *settings) setVersion(v string) error {
	versions := map[string]packet.Version{
		"mqttv31": packet.V31, "31": packet.V31, "mqttv311": packet.V311, "311": packet.V311, "mqttv5": packet.V5, "5": packet.V5,
	}
	n, ok := versions[v]
	if !ok {
		return misusef("invalid protocol version: it is mqttv5, mqttv311 or mqttv31")
	}
	s.version = n
	return nil
}

func (s *settings) setExpiry(v string) error {
	n, ok := int64(-1), true
	if v != "∞" {
		n, ok = leadingInt64(v)
	}
	switch {
	case !ok:
		return misusef("the session expiry interval is not a number")
	case n < -1 || n > math.MaxUint32:
		return misusef("the session expiry interval is out of range")
	case n == -1 || n == math.MaxUint32:
		s.expiry = -1
	default:
		s.expiry = time.Duration(n) * time.Second
	}
	s.hasExpiry = true
	return nil
}

func tlsOptions() []option {
	return []option{
		{"--cafile", "psr", "file", text(func(s *settings) *string { return &s.tls.cafile }), "PEM file of the authorities to trust"},
		{"--capath", "psr", "directory", text(func(s *settings) *string { return &s.tls.capath }), "directory of such files"},
		{"--cert", "psr", "file", text(func(s *settings) *string { return &s.tls.cert }), "PEM file with this client's certificate"},
		{"--key", "psr", "file", text(func(s *settings) *string { return &s.tls.key }), "PEM file with its key"},
		{"--keyform", "psr", "form", text(func(s *settings) *string { return &s.tls.form }), "form of the key; only pem is supported"},
		{"--ciphers", "psr", "ciphers", text(func(s *settings) *string { return &s.tls.ciphers }), "cipher suites of TLS 1.2 and older, as OpenSSL names them"},
		{"--tls-version", "psr", "version", text(func(s *settings) *string { return &s.tls.version }), "tlsv1.3, tlsv1.2 or tlsv1.1"},
		{"--tls-alpn", "psr", "protocol", text(func(s *settings) *string { return &s.tls.alpn }), "application protocol to ask for"},
		{"--tls-use-os-certs", "psr", "", flag(func(s *settings) *bool { return &s.tls.on }), "trust the authorities of the operating system"},
		{"--insecure", "psr", "", flag(func(s *settings) *bool { return &s.tls.anyName }), "accept a certificate that has another host name"},
		{"--psk", "psr", "key", text(func(s *settings) *string { return &s.tls.psk }), "not supported: use certificates"},
		{"--psk-identity", "psr", "identity", text(func(s *settings) *string { return &s.tls.pskID }), "not supported: use certificates"},
		{"--tls-engine", "psr", "engine", unsupported("engines"), "not supported"},
		{"--tls-engine-kpass-sha1", "psr", "hash", unsupported("engines"), "not supported"},
	}
}

func unsupported(what string) func(*settings, string) error {
	return func(*settings, string) error { return misusef("%s are not supported", what) }
}

func willOptions() []option {
	return []option{
		{"--will-topic", "psr", "topic", func(s *settings, v string) error {
			s.will.topic = v
			return checkName("will", v)
		}, "topic of the message that the server publishes when the connection breaks"},
		{"--will-payload", "psr", "payload", func(s *settings, v string) error { s.will.payload, s.will.hasPayload = v, true; return nil }, "its payload"},
		{"--will-qos", "psr", "QoS", func(s *settings, v string) error { return setQoS(&s.will.qos, v) }, "its quality of service"},
		{"--will-retain", "psr", "", flag(func(s *settings) *bool { return &s.will.retain }), "retain it"},
	}
}

func setQoS(q *packet.QoS, v string) error {
	n := leadingInt(v)
	if n < 0 || n > 2 {
		return misusef("invalid QoS: %s", v)
	}
	*q = packet.QoS(n)
	return nil
}

func publishOptions() []option {
	return []option{
		{"-t --topic", "psr", "topic", (*settings).addTopic, "topic to publish or subscribe to; mosquitto_sub accepts several"},
		{"-q --qos", "psr", "QoS", func(s *settings, v string) error { return setQoS(&s.qos, v) }, "quality of service: 0, 1 or 2"},
		{"-e", "r", "response topic", func(s *settings, v string) error {
			s.response = v
			return checkName("response", v)
		}, "topic on which the response comes"},
		{"-m --message", "pr", "message", payloadFrom('m'), "payload"},
		{"-f --file", "pr", "file", payloadFrom('f'), "file that holds the payload"},
		{"-l --stdin-line", "p", "", payloadFrom('l'), "publish a message for each line of standard input"},
		{"-s --stdin-file", "pr", "", payloadFrom('s'), "payload is all of standard input"},
		{"-n --null-message", "pr", "", payloadFrom('n'), "empty payload"},
		{"-r --retain", "p", "", flag(func(s *settings) *bool { return &s.retain }), "retain the message"},
		{"--repeat", "p", "count", func(s *settings, v string) error {
			if s.source.repeat = leadingInt(v); s.source.repeat < 1 {
				return misusef("--repeat must be greater than 0")
			}
			return nil
		}, "publish the message this many times"},
		{"--repeat-delay", "p", "time", func(s *settings, v string) error {
			n := leadingFloat(v)
			if n < 0 || n > math.MaxInt32 {
				return misusef("--repeat-delay must not be negative")
			}
			s.source.delay = time.Duration(n * float64(time.Second))
			return nil
		}, "seconds between them"},
	}
}

// payloadFrom sets the source of payloads, which can be given only once.
func payloadFrom(kind byte) func(*settings, string) error {
	return func(s *settings, v string) error {
		if s.source.kind != 0 {
			return misusef("only one of -m, -f, -l, -s and -n can be given, and only once")
		}
		s.source.kind, s.source.text = kind, v
		return nil
	}
}

func subscribeOptions() []option {
	return []option{
		{"-C", "s", "count", func(s *settings, v string) error {
			if s.count = leadingInt(v); s.count < 1 {
				return misusef("invalid message count: %s", v)
			}
			return nil
		}, "end after this many messages"},
		{"-W", "sr", "time", func(s *settings, v string) error {
			n := leadingInt(v)
			if n < 1 {
				return misusef("invalid timeout: %s", v)
			}
			s.limit = time.Duration(n) * time.Second
			return nil
		}, "end after this many seconds, with exit code 27"},
		{"-E", "s", "", flag(func(s *settings) *bool { return &s.onlySubscribe }), "end when the server has acknowledged the subscriptions"},
		{"-T --filter-out", "s", "topic", func(s *settings, v string) error {
			s.without = append(s.without, v)
			return checkFilter("filter", v)
		}, "do not print messages of these topics; can be given several times"},
		{"-U --unsubscribe", "s", "topic", func(s *settings, v string) error {
			s.unsubscribe = append(s.unsubscribe, v)
			return checkFilter("unsubscribe", v)
		}, "end this subscription of the session; can be given several times"},
		{"-R", "sr", "", flag(func(s *settings) *bool { return &s.noRetained }), "do not print retained messages"},
		{"--retained-only", "s", "", flag(func(s *settings) *bool { return &s.onlyRetained }), "print retained messages only, and end at the first other one"},
		{"--remove-retained", "s", "", flag(func(s *settings) *bool { return &s.remove }), "remove the retained messages that come"},
		{"--retain-as-published", "sr", "", flag(func(s *settings) *bool { return &s.asPublished }), "leave the retain flag as the publisher set it (MQTT 5)"},
		{"--random-filter", "s", "chance", func(s *settings, v string) error {
			if s.share = leadingFloat(v); s.share < 0.1 {
				return misusef("--random-filter is a percentage between 0.1 and 100.0")
			}
			return nil
		}, "print only this percentage of the messages"},
		{"-F", "sr", "format", (*settings).setFormat, "format of the output, such as '%t %p'; `myelin help format` describes it"},
		{"-v --verbose", "sr", "", flag(func(s *settings) *bool { return &s.verbose }), "print the topic before the payload"},
		{"-N", "sr", "", flag(func(s *settings) *bool { return &s.noNewline }), "print no newline after a message"},
		{"--pretty", "sr", "", flag(func(s *settings) *bool { return &s.pretty }), "print JSON on several lines"},
	}
}
