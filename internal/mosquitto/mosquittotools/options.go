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
	// tools has a letter for each tool that accepts the option: p for mosquitto_pub, s for mosquitto_sub and r for
	// mosquitto_rr.
	tools string
	// value is the name of the option's value in errors; empty if it has none.
	value string
	set   func(value string) error
	help  string
}

// options returns the options that the tool accepts, with setters that update s. It omits -D, which takes several
// arguments.
func (s *settings) options() []option {
	all := slices.Concat(serverOptions(s), sessionOptions(s), tlsOptions(s), willOptions(s), publishOptions(s), subscribeOptions(s))
	all = append(all, []option{
		{"-o", "psr", "file", text(&s.optionsFile), "read options from this file instead of the default one"},
		{"-d --debug", "psr", "", flag(&s.debug), "print each packet"},
		{"--quiet", "psr", "", flag(&s.quiet), "print no errors that happen while it runs"},
		{"--help", "psr", "", returns(errHelp), "print this help"},
		{"--version", "psr", "", returns(errVersion), "print the version"},
	}...)
	letter := strings.TrimPrefix(s.name, "mosquitto_")[:1]
	return slices.DeleteFunc(all, func(o option) bool { return !strings.Contains(o.tools, letter) })
}

func returns(err error) func(string) error {
	return func(string) error { return err }
}

// number returns a setter that accepts an integer from lowest to highest, multiplies it by unit and stores it in field.
// The last argument names the value in errors.
func number[T ~int | ~int64 | ~uint8](field *T, unit T, lowest, highest int, what string) func(string) error {
	return func(v string) error {
		n := leadingInt(v)
		switch {
		case n < lowest:
			return misusef("invalid %s: %s; the minimum is %d", what, v, lowest)
		case n > highest:
			return misusef("invalid %s: %s; the maximum is %d", what, v, highest)
		}
		*field = T(n) * unit
		return nil
	}
}

func text(field *string) func(string) error {
	return func(v string) error {
		*field = v
		return nil
	}
}

// optionalText is like text, for an option whose empty value differs from its absence.
func optionalText(field *string, given *bool) func(string) error {
	return func(v string) error {
		*field = v
		*given = true
		return nil
	}
}

func flag(field *bool) func(string) error {
	return func(string) error {
		*field = true
		return nil
	}
}

func serverOptions(s *settings) []option {
	return []option{
		{
			"-h --host", "psr", "host", func(v string) error { s.host = strings.TrimSpace(v); return nil },
			"host name or address of the server; default: localhost",
		},
		{"-p --port", "psr", "port", s.setPort, "its port; default: 1883, and 8883 with mqtts://"},
		{"--unix", "psr", "path", text(&s.unix), "Unix socket of the server"},
		{"-L --url", "psr", "URL", s.setURL, "all at once: mqtt://user:password@host:port/topic, or mqtts://, ws:// or wss://"},
		{"--ws", "psr", "", flag(&s.webSocket), "connect through WebSocket, on the path /mqtt"},
		{"-S", "psr", "", returns(misusef("-S: SRV records are not supported: give -h and -p")), "not supported"},
		{"-A", "psr", "address", text(&s.bind), "address of this machine to connect from"},
		{"--proxy", "psr", "proxy", s.setProxy, "SOCKS5 proxy: socks5h://user:password@host:port"},
		{"--nodelay", "psr", "", returns(nil), "send small packets at once, which is always done"},
	}
}

func (s *settings) setPort(v string) error { return number(&s.port, 1, 0, math.MaxUint16, "port")(v) }

func sessionOptions(s *settings) []option {
	return []option{
		{"-i --id", "psr", "id", func(v string) error {
			if s.idPrefix != "" {
				return misusef("-i and -I exclude each other")
			}
			s.id = v
			s.hasID = true
			return nil
		}, "client identifier"},
		{"-I --id-prefix", "psr", "id prefix", func(v string) error {
			if s.hasID {
				return misusef("-i and -I exclude each other")
			}
			s.idPrefix = v
			return nil
		}, "client identifier made of this prefix and the process identifier"},
		{"-u --username", "psr", "username", optionalText(&s.username, &s.hasUser), "user name"},
		{"-P --pw", "psr", "password", optionalText(&s.password, &s.hasPass), "password"},
		{
			"-V --protocol-version", "psr", "version", s.setVersion,
			"mqttv5, mqttv311 or mqttv31; default: mqttv311, and mqttv5 for mosquitto_rr",
		},
		{
			"-k --keepalive", "psr", "keepalive", number(&s.keepAlive, time.Second, 5, math.MaxUint16, "keepalive"),
			"seconds of silence before a ping; default: 60",
		},
		{
			"-c --disable-clean-session", "psr", "", flag(&s.persistent),
			"resume the session that the server has for this client, and leave it there",
		},
		{"-x", "psr", "session expiry interval", s.setExpiry, "seconds to keep the session; -1: forever; without -V it selects MQTT 5"},
		{
			"-M", "psr", "number of messages", number(&s.inflight, 1, 1, math.MaxInt, "number of messages in flight"),
			"messages of QoS 1 and 2 in flight at most; default: 20",
		},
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
	s.hasVersion = true
	return nil
}

func (s *settings) setExpiry(v string) error {
	n := int64(-1)
	ok := true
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

func tlsOptions(s *settings) []option {
	return []option{
		{"--cafile", "psr", "file", text(&s.tls.cafile), "PEM file of the authorities to trust"},
		{"--capath", "psr", "directory", text(&s.tls.capath), "directory of such files"},
		{"--cert", "psr", "file", text(&s.tls.cert), "PEM file with this client's certificate"},
		{"--key", "psr", "file", text(&s.tls.key), "PEM file with its key"},
		{"--keyform", "psr", "form", text(&s.tls.form), "form of the key; only pem is supported"},
		{"--ciphers", "psr", "ciphers", text(&s.tls.ciphers), "cipher suites of TLS 1.2 and older, as OpenSSL names them"},
		{"--tls-version", "psr", "version", text(&s.tls.version), "tlsv1.3, tlsv1.2 or tlsv1.1"},
		{"--tls-alpn", "psr", "protocol", text(&s.tls.alpn), "application protocol to ask for"},
		{"--tls-use-os-certs", "psr", "", flag(&s.tls.system), "trust the authorities of the operating system"},
		{"--insecure", "psr", "", flag(&s.tls.anyName), "accept a certificate that has another host name"},
		{"--no-tls", "psr", "", flag(&s.noTLS), "use no TLS, whatever the port and the other options say"},
		{"--tls-keylog", "psr", "file", text(&s.tls.keyLog), "append the keys of the connection to this file, for Wireshark"},
		{"--psk", "psr", "key", text(&s.tls.psk), "not supported: use certificates"},
		{"--psk-identity", "psr", "identity", text(&s.tls.pskID), "not supported: use certificates"},
		{"--tls-engine", "psr", "engine", returns(misusef("--tls-engine: engines are not supported")), "not supported"},
		{"--tls-engine-kpass-sha1", "psr", "hash", returns(misusef("--tls-engine-kpass-sha1: engines are not supported")), "not supported"},
	}
}

func willOptions(s *settings) []option {
	return []option{
		{"--will-topic", "psr", "topic", func(v string) error {
			s.will.topic = v
			return checkName("will", v)
		}, "topic of the message that the server publishes when the connection breaks"},
		{"--will-payload", "psr", "payload", optionalText(&s.will.payload, &s.will.hasPayload), "its payload"},
		{"--will-qos", "psr", "QoS", number(&s.will.qos, 1, 0, 2, "QoS"), "its quality of service"},
		{"--will-retain", "psr", "", flag(&s.will.retain), "retain it"},
	}
}

func publishOptions(s *settings) []option {
	return []option{
		{"-t --topic", "psr", "topic", s.addTopic, "topic to publish or subscribe to; mosquitto_sub accepts several"},
		{"-q --qos", "psr", "QoS", number(&s.qos, 1, 0, 2, "QoS"), "quality of service: 0, 1 or 2"},
		{"-e", "r", "response topic", func(v string) error {
			s.response = v
			return checkName("response", v)
		}, "topic on which the response comes"},
		{"-m --message", "pr", "message", s.payloadFrom('m'), "payload"},
		{"-f --file", "pr", "file", s.payloadFrom('f'), "file that holds the payload"},
		{"-l --stdin-line", "p", "", s.payloadFrom('l'), "publish a message for each line of standard input"},
		{"-s --stdin-file", "pr", "", s.payloadFrom('s'), "payload is all of standard input"},
		{"-n --null-message", "pr", "", s.payloadFrom('n'), "empty payload"},
		{"-r --retain", "p", "", flag(&s.retain), "retain the message"},
		{"--repeat", "p", "count", number(&s.source.repeat, 1, 1, math.MaxInt, "repeat count"), "publish the message this many times"},
		{"--repeat-delay", "p", "time", func(v string) error {
			n := leadingFloat(v)
			if n < 0 || n > math.MaxInt32 {
				return misusef("--repeat-delay must not be negative")
			}
			s.source.delay = time.Duration(n * float64(time.Second))
			return nil
		}, "seconds between them"},
	}
}

// payloadFrom returns the setter for an option that selects the payload's source. Only one such option may be given.
func (s *settings) payloadFrom(kind byte) func(string) error {
	return func(v string) error {
		if s.source.kind != 0 {
			return misusef("only one of -m, -f, -l, -s and -n can be given, and only once")
		}
		s.source.kind = kind
		s.source.text = v
		return nil
	}
}

func subscribeOptions(s *settings) []option {
	return []option{
		{"-C", "s", "count", number(&s.count, 1, 1, math.MaxInt, "message count"), "exit after this many messages"},
		{"-W", "sr", "time", number(&s.limit, time.Second, 1, math.MaxInt, "timeout"), "exit after this many seconds, with exit code 27"},
		{"-E", "s", "", flag(&s.onlySubscribe), "exit when the server has acknowledged the subscriptions"},
		{"-T --filter-out", "s", "topic", func(v string) error {
			s.without = append(s.without, v)
			return checkFilter("filter", v)
		}, "do not print messages of these topics; can be given several times"},
		{"-U --unsubscribe", "s", "topic", func(v string) error {
			s.unsubscribe = append(s.unsubscribe, v)
			return checkFilter("unsubscribe", v)
		}, "remove this subscription from the session; can be given several times"},
		{"-R", "sr", "", flag(&s.noRetained), "do not print retained messages"},
		{"--retained-only", "s", "", flag(&s.onlyRetained), "print retained messages only, and exit at the first other one"},
		{"--remove-retained", "s", "", flag(&s.remove), "remove the retained messages that come"},
		{"--retain-as-published", "sr", "", flag(&s.asPublished), "leave the retain flag as the publisher set it (MQTT 5)"},
		{"--retain-handling", "sr", "choice", func(v string) error {
			i := slices.Index([]string{"always", "new", "never"}, v)
			if i < 0 {
				return misusef("--retain-handling is always, new or never")
			}
			s.handling = byte(i)
			return nil
		}, "when the server sends retained messages: always, new or never (MQTT 5)"},
		{"-w --watch", "s", "", flag(&s.watch), "print each topic on a line of its own, in place"},
		{"--message-rate", "s", "", flag(&s.rate), "print only the number of messages in each second"},
		{"--latency", "r", "", flag(&s.latency), "print the time between request and response"},
		{"--random-filter", "s", "chance", func(v string) error {
			if s.share = leadingFloat(v); s.share < 0.1 {
				return misusef("--random-filter is a percentage between 0.1 and 100.0")
			}
			return nil
		}, "print only this percentage of the messages"},
		{"-F", "sr", "format", s.setFormat, "format of the output, such as '%t %p'; `myelin help format` describes it"},
		{"-v --verbose", "sr", "", flag(&s.verbose), "print the topic before the payload"},
		{"-N", "sr", "", flag(&s.noNewline), "print no newline after a message"},
		{"--pretty", "sr", "", flag(&s.pretty), "print JSON on several lines"},
	}
}
