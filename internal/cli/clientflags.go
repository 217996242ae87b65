package cli

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/packet"
)

// clientFlags holds the connection flags that all client commands share. A flag that Mosquitto's clients also have uses
// the same name and letter.
type clientFlags struct {
	process  Process
	command  *cobra.Command
	start    time.Time
	args     []string // the command's positional arguments
	out      *output  // standard output
	messages *output  // standard error

	// ctl is set only for a subcommand of `myelin ctl`, which connects through the broker's API.
	ctl *brokerLocator

	config string
	// keys is the path of the device's key file for payload encryption. device holds the keys loaded from it.
	keys   string
	device *encryption.Device
	// keysPrefix describes how a bridge rewrites topics: PREFIX or PREFIX=ORIGINAL.
	keysPrefix string

	direct client.Options // the options that flags set directly

	urls         []string
	host         string
	port         uint16
	unix, ws     string
	bind         string
	ipv4, ipv6   bool
	header       []string
	idPrefix     string
	password     string
	passwordFile string
	scram        bool

	keepSession bool
	reconnect   bool
	proxy       string
	quietly     bool // print no errors of the run

	properties []property

	tls  tlsFlags
	will willFlags

	debug bool

	// sinks holds the setters for the -D properties of the command's own packets, by packet and property name.
	sinks map[string]map[string]sink
	bye   packet.Disconnect
}

// tlsFlags are the flags for TLS: whom to trust, and which certificate to present.
type tlsFlags struct {
	client.TLSFiles
	on              bool
	caFile, caPath  string
	keyPasswordFile string
	keylog          string
}

// willFlags are the flags for the will.
type willFlags struct {
	payload string
	delay   time.Duration
	message packet.Message
}

func (f *clientFlags) register(c *cobra.Command) {
	f.registerServer(sharedGroup(c, "Server"))
	f.registerClient(sharedGroup(c, "Client and session"))
	f.tls.register(sharedGroup(c, "TLS"))
	f.will.register(sharedGroup(c, "Last will (LWT), published when the connection breaks"))
	g := sharedGroup(c, "MQTT 5 connection properties and limits")
	o := &f.direct
	Number(g, &o.ReceiveMaximum, 0, math.MaxUint16, "receive-maximum", "", "maximum incoming QoS 1 and 2 messages in flight; 0: 256")
	Number(g, &o.MaxInflight, 0, math.MaxUint16, "max-inflight", "M",
		"maximum outgoing QoS 1 and 2 messages in flight; 0: 1024, or 20 with QoS 2 before MQTT 5")
	Number(g, &o.MaxPacket, 0, packet.MaxSize, "maximum-packet-size", "", "maximum incoming packet size in bytes; 0: 16 MiB")
	o.TopicAliasMaximum = 16
	o.SendAliases = 16
	Number(g, &o.TopicAliasMaximum, 0, math.MaxUint16, "topic-alias-maximum", "", "number of topic aliases the server may use")
	Number(g, &o.SendAliases, 0, math.MaxUint16, "topic-aliases", "",
		"number of topic aliases to use, up to the server's limit")
	List(g, &o.User, "NAME=VALUE", parseUser, "connect-user-property", "", "CONNECT user property; can be repeated")
	List(g, &f.properties, "command property value", parseProperty, "property", "D",
		"set a property in Mosquitto syntax, such as -D publish content-type text/plain; can be repeated")
	g = sharedGroup(c, "Other")
	g.Toggle(&f.debug, "debug", "d", "print every packet and connection step on standard error")
	g.File(&f.config, configFlag, "", "client configuration `file`, YAML (environment: MYELIN_CLIENT_CONFIG)")
	// If cobra added --help, it would give it the letter of --host.
	c.Flags().Bool("help", false, "show this help; -h is the host")
	g.annotate(c.Flags().Lookup("help"), annotGroup, g.title)
}

// registerKeys adds the flag for encrypted payloads, for commands that publish or subscribe.
func (f *clientFlags) registerKeys(c *cobra.Command) {
	g := NewGroup(c, "Encryption")
	g.File(&f.keys, "keys", "", "device key `file` from `myelin key`, used to encrypt and decrypt payloads")
	g.Text(&f.keysPrefix, "keys-prefix", "",
		"`prefix` that a bridge adds to encrypted topics, such as site1/; or site1/=plant/ if it replaces plant/")
}

// registerMosquitto adds flags of Mosquitto's clients that change nothing here, because their effect is the default.
func (f *clientFlags) registerMosquitto(c *cobra.Command) {
	g := NewGroup(c, "Other")
	g.Toggle(&f.quietly, "quiet", "", "suppress errors and warnings, except usage errors")
	g.Toggle(new(bool), "nodelay", "", "disable Nagle's algorithm (always disabled)").Hidden = true
	g.add(&value{kind: "pem", words: []string{"pem"}, set: func(s string) error {
		if s != "pem" {
			return Expected("pem, because hardware keys are not supported", s)
		}
		return nil
	}}, "keyform", "", "private key format").Hidden = true
}

func (f *clientFlags) registerServer(g FlagGroup) {
	List(g, &f.urls, "URL", AnyText, "url", "L",
		"server and topic: mqtt://host:port/topic, mqtts://, ws://host:port/path, wss:// or unix:///path; repeat to try several servers "+
			"in order")
	f.host = "localhost"
	g.Text(&f.host, "host", "h", "server `host` name or address, optionally with a port, such as localhost:1883")
	Number(g, &f.port, 1, math.MaxUint16, "port", "p", "server `port` (default 1883, or 8883 with TLS)")
	g.File(&f.unix, "unix", "", "`path` of the server's Unix socket")
	g.Text(&f.ws, "ws", "", "WebSocket `path`, such as /mqtt, on --host and --port")
	List(g, &f.header, "NAME:VALUE", parseHeader, "header", "", "WebSocket request header; can be repeated")
	g.Text(&f.bind, "bind", "A", "local `address` to connect from")
	g.Toggle(&f.ipv4, "ipv4", "4", "use IPv4 only")
	g.Toggle(&f.ipv6, "ipv6", "6", "use IPv6 only")
	f.direct.ConnectTimeout = 10 * time.Second
	g.Seconds(&f.direct.ConnectTimeout, "connect-timeout", "", "connection timeout, from the DNS lookup to the CONNACK")
	g.Toggle(&f.reconnect, "reconnect", "", "reconnect if the connection is lost (the default for myelin sub)")
	g.Text(&f.proxy, "proxy", "",
		"connect through this SOCKS5 `proxy`, which also resolves the host name: socks5h://user:password@host:port")
	g.excludeEach("url", "host", "unix", "port", "ws")
	g.excludeEach("unix", "host", "port", "ws")
	g.Exclude("ipv4", "ipv6")
}

func (f *clientFlags) registerClient(g FlagGroup) {
	g.Text(&f.direct.Username, "username", "u", "user `name`")
	g.File(&f.passwordFile, "password-file", "", "`file` containing the password; or set MYELIN_PASSWORD")
	g.secret(&f.password, "password", "P", "`password`; --password-file and MYELIN_PASSWORD keep it out of the shell history")
	g.annotate(g.set.Lookup("password-file"), annotYields, "password", "pw")
	g.Toggle(&f.scram, "scram", "", "log in with SCRAM-SHA-256, without sending the password (MQTT 5)")
	g.secret(&f.password, "pw", "", "alias for --password").Hidden = true
	g.Text(&f.direct.ClientID, "id", "i", "client `identifier` (default: assigned by the server)")
	g.Text(&f.idPrefix, "id-prefix", "I", "use this `prefix` plus the process ID as the client ID")
	g.Exclude("id", "id-prefix")
	g.add(wordValue(&f.direct.Version, parseVersion, "5", "311", "31"), "protocol-version", "V",
		"MQTT version; also accepts mqttv5, mqttv311 and mqttv31 (default: 5, or 311 if the server does not support 5)")
	f.direct.KeepAlive = time.Minute
	g.add(secondsValue(&f.direct.KeepAlive, wholeSeconds(math.MaxUint16)), "keepalive", "k", "keep-alive interval; 0 disables it")
	g.Toggle(&f.keepSession, "disable-clean-session", "c", "use a persistent session (disable clean session)")
	g.add(&value{kind: "seconds", set: parseInto(&f.direct.SessionExpiry, parseSessionExpiry)}, "session-expiry-interval", "x",
		"how long the server keeps the session; -1: forever (default: 0, or -1 with -c)")
}

func (t *tlsFlags) register(g FlagGroup) {
	g.Toggle(&t.on, "tls", "", "use TLS; implied by the other TLS flags, port 8883 and mqtts://")
	g.Toggle(&t.on, "tls-use-os-certs", "", "alias for --tls").Hidden = true
	g.File(&t.caFile, "cafile", "", "PEM `file` with the CA certificates to trust, instead of the system's")
	g.folder(&t.caPath, "capath", "", "`directory` of trusted CA certificate files")
	g.File(&t.Cert, "cert", "", "PEM `file` with the client certificate")
	g.File(&t.Key, "key", "", "PEM `file` with the client's private key")
	g.File(&t.PKCS12, "p12", "", "PKCS#12 `file` with the client certificate and key")
	g.File(&t.keyPasswordFile, "key-password-file", "",
		"`file` containing the password for the key or PKCS#12 file; or set MYELIN_KEY_PASSWORD")
	f := g.secret(&t.Password, "key-password", "", "not accepted; use --key-password-file")
	f.Hidden = true
	g.annotate(f, annotRefused, "true")
	g.add(wordValue(&t.MinVersion, parseTLSVersion, "1.2", "1.3"), "tls-version", "", "minimum TLS version; also tlsv1.2 and tlsv1.3")
	g.Text(&t.Ciphers, "ciphers", "", "cipher `suites` for TLS 1.2 and older, in the syntax of `openssl ciphers`")
	List(g, &t.ALPN, "protocol", AnyText, "tls-alpn", "", "ALPN protocol to request; can be repeated")
	g.Text(&t.ServerName, "server-name", "", "`name` to verify in the server certificate (default: the host)")
	g.Toggle(&t.Insecure, "insecure", "", "accept any certificate; a man-in-the-middle attacker can then read and modify all traffic")
	g.File(&t.keylog, "tls-keylog", "",
		"append TLS session keys to this `file`, so that myelin inspect and Wireshark can decrypt the traffic")
	g.excludeEach("p12", "cert", "key")
}

func (w *willFlags) register(g FlagGroup) {
	g.Text(&w.message.Topic, "will-topic", "", "last will `topic`")
	g.Text(&w.payload, "will-payload", "", "its payload")
	Number(g, &w.message.QoS, 0, 2, "will-qos", "", "last will QoS")
	g.Toggle(&w.message.Retain, "will-retain", "", "retain it")
	g.add(secondsValue(&w.delay, wholeSeconds(math.MaxUint32)), "will-delay", "",
		"how long the server waits for the client to reconnect before publishing the will")
	g.messageProperties(&w.message, "will-")
}

// parseVersion reads a version of MQTT, such as 311, 3.1.1 or mqttv311.
func parseVersion(s string) (packet.Version, error) {
	digits := strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(strings.ToLower(s), "mqttv"), ".0"), ".", "")
	v, ok := map[string]packet.Version{"5": packet.V5, "311": packet.V311, "31": packet.V31}[digits]
	if !ok {
		return 0, Expected("5, 311 or 31", s)
	}
	return v, nil
}

func parseTLSVersion(s string) (string, error) {
	v := strings.TrimPrefix(strings.ToLower(s), "tlsv")
	if !slices.Contains([]string{"1.0", "1.1", "1.2", "1.3"}, v) {
		return "", Expected("1.2, 1.3, or 1.0 or 1.1 for old servers", s)
	}
	return v, nil
}

// parseSessionExpiry parses a session expiry interval in seconds. The inputs -1, ∞ and 4294967295 all mean that the
// session never expires, and give the result -1.
func parseSessionExpiry(s string) (time.Duration, error) {
	if n, err := strconv.ParseInt(s, 10, 64); s == "∞" || (err == nil && (n == -1 || n == math.MaxUint32)) {
		return -1, nil
	}
	d, err := wholeSeconds(math.MaxUint32 - 1)(s)
	if err != nil {
		return 0, Expected("whole seconds, or -1 for no expiry", s)
	}
	return d, nil
}

// has reports whether the command line, the environment or the file has set a flag.
func (f *clientFlags) has(name string) bool {
	return f.command.Flags().Changed(name)
}
