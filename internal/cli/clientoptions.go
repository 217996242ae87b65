package cli

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/mosquittotools"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// options translates the flags into the options of the client. An invalid flag is a usage error.
func (f *clientFlags) options() (client.Options, error) {
	o := client.Options{
		ClientID:          f.id,
		CleanStart:        !f.keepSession,
		SessionExpiry:     f.sessionExpiry,
		KeepAlive:         f.keepAlive,
		Username:          f.username,
		User:              f.connectUser,
		ReceiveMaximum:    f.receiveMaximum,
		MaxInflight:       f.maxInflight,
		MaxPacket:         f.maxPacket,
		TopicAliasMaximum: noneIsNegative(f.aliasMaximum),
		SendAliases:       noneIsNegative(f.aliases),
		ConnectTimeout:    f.connectTimeout,
		NoReconnect:       !f.reconnect,
	}
	switch f.version {
	case "5":
		o.Version = packet.V5
	case "311":
		o.Version = packet.V311
	case "31":
		o.Version = packet.V31
	}
	if f.keepAlive == 0 {
		o.KeepAlive = -1
	}
	if f.idPrefix != "" {
		o.ClientID = f.idPrefix + strconv.Itoa(os.Getpid())
	}
	if f.keepSession && o.ClientID == "" {
		return o, misuse("name the client with -i", "-c needs a client identifier, by which the server knows the session")
	}
	if f.keepSession && !f.has("session-expiry-interval") {
		o.SessionExpiry = -1
	}
	steps := []func(*client.Options) error{
		f.setServers, f.setPassword, f.setTLS, f.setWill, f.setDial, f.setProperties, f.setKeys,
	}
	for _, step := range steps {
		if err := step(&o); err != nil {
			return o, err
		}
	}
	if f.debug {
		f.trace(&o)
	}
	return o, nil
}

// noneIsNegative translates 0, which means none in the flags, into -1 for the options.
func noneIsNegative(n int) int {
	if n == 0 {
		return -1
	}
	return n
}

// setKeys opens the keys of this device. Messages that they do not open are reported, and not printed.
func (f *clientFlags) setKeys(o *client.Options) (err error) {
	if f.keys == "" {
		if f.keysPrefix != "" {
			return misuse("name the file with --keys", "--keys-prefix needs keys")
		}
		return nil
	}
	if f.device, err = encryption.OpenDevice(f.keys); err != nil {
		return misuse("`myelin key --help` says how to create the file", "--keys: %v", err)
	}
	prefix, original, _ := strings.Cut(f.keysPrefix, "=")
	f.device.SetBridge(prefix, original)
	o.Encryption = f.device
	o.OnUndecryptable = func(m *client.Received, err error) {
		_, _ = fmt.Fprintf(f.messages, "myelin: warning: a message on %s is not shown: %v\n", strconv.Quote(m.Topic), err)
	}
	return nil
}

// checkKey returns an error if --keys is given, but messages on the topic would not be encrypted.
func (f *clientFlags) checkKey(topic string) error {
	if f.device == nil || f.device.Encrypts(topic) {
		return nil
	}
	return misuse("leave out --keys to publish it unencrypted", "--keys: %s has no key for %q", f.keys, topic)
}

// setServers reads -L, or makes a URL of host and port. A user name in a URL goes into the options, so that nothing
// that prints the URL shows a password.
func (f *clientFlags) setServers(o *client.Options) error {
	urls, flag := f.urls, "--url"
	if len(urls) == 0 {
		u, err := f.address()
		if err != nil {
			return err
		}
		urls, flag = []string{u}, "--host"
	}
	for _, u := range urls {
		server, _ := splitTopic(u)
		t, err := dial.Parse(server)
		if err != nil {
			return misuse("for example mqtt://localhost:1883/topic", "%s: %v", flag, err)
		}
		if t.User != "" || t.HasPassword {
			if o.Username == "" {
				o.Username = t.User
				if t.HasPassword {
					o.Password = []byte(t.Password)
				}
			}
			t.User, t.Password, t.HasPassword = "", "", false
		}
		if f.tls.wanted() && t.Scheme == "tcp" {
			t.Scheme = "tls"
		} else if f.tls.wanted() && t.Scheme == "ws" {
			t.Scheme = "wss"
		}
		o.Servers = append(o.Servers, t.String())
	}
	return nil
}

// address returns the URL for --host, --port, --ws and --unix. The host may include the port, as in localhost:1883.
func (f *clientFlags) address() (string, error) {
	if f.unix != "" {
		return mosquittotools.UnixURL(f.unix), nil
	}
	port := ""
	if f.port != 0 {
		port = strconv.Itoa(int(f.port))
	}
	host := f.host
	if h, p, err := net.SplitHostPort(f.host); err == nil && p != "" {
		if port != "" && port != p {
			return "", misuse("leave one of them out", "--host %s and --port %s name different ports", f.host, port)
		}
		host, port = h, p
	}
	secure := f.tls.wanted() || port == "8883"
	scheme := "mqtt"
	switch {
	case f.ws != "" && secure:
		scheme = "wss"
	case f.ws != "":
		scheme = "ws"
	case secure:
		scheme = "mqtts"
	}
	if strings.Contains(host, ":") && !strings.HasPrefix(host, "[") {
		host = "[" + host + "]"
	}
	u := scheme + "://" + host
	if port != "" {
		u += ":" + port
	}
	if f.ws != "" {
		u += "/" + strings.TrimPrefix(f.ws, "/")
	}
	return u, nil
}

// splitTopic removes the topic from a URL for TCP or TLS, and returns both. In URLs for WebSocket and Unix sockets, the
// path has another meaning.
func splitTopic(u string) (server, topic string) {
	scheme, rest, ok := strings.Cut(u, "://")
	if !ok || slices.Contains([]string{"ws", "wss", "unix"}, strings.ToLower(scheme)) {
		return u, ""
	}
	authority, topic, _ := strings.Cut(rest, "/")
	if withPassword(u) && !strings.Contains(authority, "@") {
		return u, "" // package dial reports the error without the password
	}
	return scheme + "://" + authority, topic
}

// urlTopic returns the topic of -L, or "".
func (f *clientFlags) urlTopic() string {
	for _, u := range f.urls {
		if _, t := splitTopic(u); t != "" {
			return t
		}
	}
	return ""
}

// withPassword reports whether a URL has a password, even one with a slash, which should be written as %2F.
func withPassword(u string) bool {
	_, rest, ok := strings.Cut(u, "://")
	if !ok {
		rest = u
	}
	authority := rest
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		authority = rest[:end]
	}
	if at := strings.LastIndexByte(authority, '@'); at >= 0 {
		return strings.Contains(authority[:at], ":")
	}
	_, port, ok := strings.Cut(authority, ":")
	_, err := strconv.ParseUint(port, 10, 16)
	return ok && err != nil && strings.Contains(rest, "@")
}

// maxSecret limits the size of a file with a password, in bytes.
const maxSecret = 64 << 10

// setPassword takes the password from the environment, the configuration file, or a file of its own, without its last
// line break.
func (f *clientFlags) setPassword(o *client.Options) error {
	secret := f.password
	if f.passwordFile != "" {
		var err error
		if secret, err = readSecret(f.passwordFile); err != nil {
			return err
		}
	}
	if secret != "" {
		o.Password = []byte(secret)
	}
	if f.scram {
		return useSCRAM(o)
	}
	return nil
}

// useSCRAM makes the client prove that it knows the password, without sending it.
func useSCRAM(o *client.Options) error {
	switch {
	case o.Version != 0 && o.Version < packet.V5:
		return usage("--scram is for MQTT 5", "leave out -V")
	case o.Username == "" || len(o.Password) == 0:
		return usage("--scram needs a user name and a password", "give -u, and --password-file or MYELIN_PASSWORD")
	}
	o.Auth, o.Version, o.Password = client.SCRAM(o.Username, o.Password), packet.V5, nil
	return nil
}

func readSecret(name string) (string, error) {
	b, err := readLimited(name, maxSecret)
	if err != nil {
		return "", err
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), "\r"), nil
}

// wanted reports whether any flag requires TLS.
func (t *tlsFlags) wanted() bool {
	return t.on || t.insecure || t.caFile != "" || t.caPath != "" || t.cert != "" || t.key != "" || t.p12 != "" ||
		t.serverName != "" || t.ciphers != "" || t.version != "" || len(t.alpn) > 0
}

func (f *clientFlags) setTLS(o *client.Options) error {
	if f.tls.wanted() {
		if err := f.tls.load(o); err != nil {
			return err
		}
	}
	return f.tls.logKeys(o)
}

// logKeys makes the client append the keys of its connections to the file of --tls-keylog, which stays open.
func (t *tlsFlags) logKeys(o *client.Options) error {
	if t.keylog == "" {
		return nil
	}
	file, err := os.OpenFile(t.keylog, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return fileError(err)
	}
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 {
		if err := file.Chmod(0o600); err != nil { // the file existed
			return errors.Join(fmt.Errorf("others can read %s: %w", t.keylog, err), file.Close())
		}
	}
	if o.TLS == nil {
		o.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	o.TLS.KeyLogWriter = file
	return nil
}

// load reads the files and settings of TLS.
func (t *tlsFlags) load(o *client.Options) error {
	files := client.TLSFiles{
		Cert: t.cert, Key: t.key, PKCS12: t.p12, Password: t.keyPassword,
		ServerName: t.serverName, ALPN: t.alpn, Insecure: t.insecure, MinVersion: t.version, Ciphers: t.ciphers,
	}
	for _, ca := range []string{t.caFile, t.caPath} {
		if ca != "" {
			files.CAs = append(files.CAs, ca)
		}
	}
	var err error
	if t.keyPasswordFile != "" {
		if files.Password, err = readSecret(t.keyPasswordFile); err != nil {
			return err
		}
	}
	if o.TLS, err = client.LoadTLS(files); err != nil {
		if errors.Is(err, dial.ErrNoPassword) || errors.Is(err, dial.ErrPassword) {
			return &hinted{
				err:  err,
				hint: "write it into a file and name that with --key-password-file, or set MYELIN_KEY_PASSWORD",
				code: exitTLS,
			}
		}
		return &hinted{
			err:  err,
			hint: cmp.Or(client.Hint(err), "`openssl x509 -noout -text -in FILE` shows what is in a certificate's file"),
			code: exitTLS,
		}
	}
	return nil
}

func (f *clientFlags) setWill(o *client.Options) error {
	m := &f.will.message
	if m.topic == "" {
		for _, n := range []string{"will-payload", "will-qos", "will-retain", "will-delay", "will-content-type", "will-message-expiry"} {
			if f.has(n) {
				return misuse("name its topic with --will-topic", "--%s is set, but the will has no topic", n)
			}
		}
		return nil
	}
	w, err := m.message([]byte(f.will.payload), "--will-topic")
	if err != nil {
		return err
	}
	o.Will = &packet.Will{Message: *w, Delay: uint32(f.will.delay / time.Second)}
	return nil
}

// message returns a message with the payload and the flags' properties. flag is the name of the topic's flag, for
// errors.
func (m *messageFlags) message(payload []byte, flag string) (*client.Message, error) {
	if !topic.ValidName([]byte(m.topic)) {
		return nil, misuse("write a topic such as home/kitchen; only subscriptions can contain + and #",
			"%s: %q is not a topic to publish to", flag, m.topic)
	}
	x := &client.Message{
		Topic: m.topic, Payload: payload, QoS: m.qos, Retain: m.retain,
		PayloadFormat: m.payloadFormat, ContentType: m.contentType, ResponseTopic: m.responseTopic,
		HasExpiry: m.hasExpiry, Expiry: uint32(m.expiry / time.Second), User: m.user,
	}
	if m.hasCorrelation {
		x.Correlation = []byte(m.correlation)
	}
	return x, nil
}

// sinks returns the setters for -D properties of a message.
func (m *messageFlags) sinks() map[string]sink {
	return map[string]sink{
		"content-type":   textSink(&m.contentType),
		"response-topic": textSink(&m.responseTopic),
		"correlation-data": func(p property) error {
			m.correlation, m.hasCorrelation = p.value, true
			return nil
		},
		"message-expiry-interval": func(p property) error {
			var n uint32
			err := numberSink(&n, 1<<32-1)(p)
			m.expiry, m.hasExpiry = time.Duration(n)*time.Second, true
			return err
		},
		"payload-format-indicator": numberSink(&m.payloadFormat, 1),
		"user-property":            userSink(&m.user),
	}
}

// setProperties applies each -D of the connection and the will; those of the command's own packets are in f.sinks.
func (f *clientFlags) setProperties(o *client.Options) error {
	var delay uint32
	will := messageFlags{}
	sinks := map[string]map[string]sink{
		"connect": {
			"receive-maximum":     numberSink(&o.ReceiveMaximum, 65535),
			"maximum-packet-size": numberSink(&o.MaxPacket, packet.MaxSize),
			"topic-alias-maximum": func(p property) error { return aliasSink(&o.TopicAliasMaximum, p) },
			"session-expiry-interval": func(p property) error {
				err := f.setSessionExpiry(p.value)
				o.SessionExpiry = f.sessionExpiry
				return err
			},
			"user-property": userSink(&o.User),
		},
		"will": will.sinks(),
		"disconnect": {
			"session-expiry-interval": func(p property) error {
				var n uint32
				err := numberSink(&n, 1<<32-1)(p)
				f.bye.SessionExpiry, f.bye.HasSessionExpiry = n, true
				return err
			},
			"user-property": userSink(&f.bye.User),
		},
	}
	sinks["will"]["will-delay-interval"] = numberSink(&delay, 1<<32-1)
	for name, s := range f.sinks {
		sinks[name] = s
	}
	if err := applyProperties(f.properties, sinks); err != nil {
		return err
	}
	return will.into(o.Will, delay)
}

func aliasSink(to *int, p property) error {
	err := numberSink(to, 65535)(p)
	*to = noneIsNegative(*to)
	return err
}

// into adds the -D properties to the will.
func (m *messageFlags) into(w *packet.Will, delay uint32) error {
	said := m.contentType != "" || m.responseTopic != "" || m.hasCorrelation || m.hasExpiry || m.payloadFormat != 0 ||
		m.user != nil || delay != 0
	switch {
	case !said:
		return nil
	case w == nil:
		return misuse("name its topic with --will-topic", "--property: a property of the will is set, but the will has no topic")
	}
	if m.contentType != "" {
		w.ContentType = m.contentType
	}
	if m.responseTopic != "" {
		w.ResponseTopic = m.responseTopic
	}
	if m.hasCorrelation {
		w.Correlation = []byte(m.correlation)
	}
	if m.hasExpiry {
		w.HasExpiry, w.Expiry = true, uint32(m.expiry/time.Second)
	}
	if m.payloadFormat != 0 {
		w.PayloadFormat = m.payloadFormat
	}
	if delay != 0 {
		w.Delay = delay
	}
	w.User = append(w.User, m.user...)
	return nil
}

func (f *clientFlags) setDial(o *client.Options) error {
	switch {
	case f.ipv4:
		o.Network = "tcp4"
	case f.ipv6:
		o.Network = "tcp6"
	}
	for _, h := range f.header {
		k, v, _ := strings.Cut(h, ":")
		if o.Header == nil {
			o.Header = http.Header{}
		}
		o.Header.Add(strings.TrimSpace(k), strings.TrimSpace(v))
	}
	d := new(net.Dialer)
	if f.bind != "" {
		ip := net.ParseIP(f.bind)
		if ip == nil {
			return misuse("write an address of this machine, such as 192.0.2.7", "--bind: %q is not an address", f.bind)
		}
		d.LocalAddr = &net.TCPAddr{IP: ip}
		o.Dial = d.DialContext
	}
	if f.proxy != "" {
		var err error
		if o.Dial, err = dial.Proxy(f.proxy, d); err != nil {
			return misuse("such as socks5h://localhost:1080", "--proxy: %v", err)
		}
	}
	return nil
}

func checkHeader(s string) error {
	if k, _, ok := strings.Cut(s, ":"); !ok || strings.TrimSpace(k) == "" || strings.ContainsAny(s, "\r\n") {
		return expected("NAME:VALUE", s)
	}
	return nil
}

// readLimited reads a file of at most most bytes. "-" has no special meaning.
func readLimited(name string, most int) ([]byte, error) {
	r, err := os.Open(name)
	if err != nil {
		return nil, fileError(err)
	}
	defer r.Close() //nolint:errcheck // it was only read
	b, err := readAll(r, most)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return b, nil
}

func fileError(err error) error {
	var h string
	switch {
	case errors.Is(err, os.ErrNotExist):
		h = "check the path"
	case errors.Is(err, os.ErrPermission):
		h = "let this user read it"
	}
	return &hinted{err: err, hint: h, code: exitFailure}
}
