package probe

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Limits and defaults of a probe.
const (
	phaseTimeout = 5 * time.Second
	runTimeout   = 30 * time.Second
	maxPayload   = 16 << 20 // in bytes
	maxCount     = 100_000  // messages
)

// Options contains settings that are not part of a Check.
type Options struct {
	// Getenv returns environment variables; it may be nil.
	Getenv func(name string) string
	// Folder is the base for relative file names. The default is the working directory.
	Folder string
	// Location is the name of the monitor's location, which selects the key file if Check.Keys is a folder. Elsewhere
	// is true if the probe does not run at this location, so its keys need not be loaded.
	Location  string
	Elsewhere bool
	// Target, if set, replaces the target of the Check.
	Target string
	// Net, if set, replaces the Check's settings for certificates and addresses. Password, if set, replaces the
	// password.
	Net      *dial.Options
	Password []byte
	// Discreet keeps data from the server out of the result, except for MQTT packets without their payload. Set it if
	// the target comes from an untrusted source.
	Discreet bool
	// Stateful implements the kind, if that is silence, online or value. It serves only one probe.
	Stateful Stateful
	// Claim, if set, is called before each CONNECT of a probe that has a ClientID.
	Claim Claim
}

// Claim announces that a probe is about to use a client identifier at a target. address is the host and the port that
// have answered.
type Claim func(probe, clientID, target, address string)

// Probe is a compiled Check. It can be run any number of times, also concurrently.
type Probe struct {
	Check // with defaults

	kind        kind
	stateful    Stateful // nil if the kind keeps no state
	target      dial.Target
	shown       string // target without secrets
	claim       Claim  // may be nil
	net         dial.Options
	version     packet.Version // version for the first attempt
	mayFallBack bool           // fall back to 3.1.1 if necessary
	fellBack    atomic.Bool    // the server does not support 5.0
	qos         packet.QoS
	username    string
	password    []byte
	fixed       []byte // payload from a file
	text        string // payload with placeholders
	assertions  []*assertion
	discreet    bool // see Options
	ownTopic    bool // the topic is unique to the run
	stamp       string
	device      *encryption.Device // nil: payloads are not encrypted
	keysAt      atomic.Int64       // when the device asked for new keys, Unix time in ns
}

// Compile validates a Check and returns a Probe. The error is a fault.Faults that lists all problems. Each fault's
// Where names a YAML field, such as qos or assert[2]. List indexes start at 0.
func Compile(c Check, o Options) (*Probe, error) {
	b := &builder{p: &Probe{Check: c, stateful: o.Stateful, discreet: o.Discreet, claim: o.Claim}, o: o}
	b.stamp() // before the files are read
	b.p.Target = cmp.Or(o.Target, c.Target)
	b.protocol()
	b.statefulKind()
	b.target()
	b.topics()
	b.payload()
	b.keys()
	b.credentials()
	b.timeouts()
	b.conditions()
	if len(b.faults) > 0 {
		return nil, b.faults
	}
	return b.p, nil
}

// Shown returns the target without secrets.
func (p *Probe) Shown() string { return p.shown }

// Stamp returns a text that changes when a file used by the Check changes, such as a password or certificate.
func (p *Probe) Stamp() string { return p.stamp }

// builder creates a Probe and continues after errors.
type builder struct {
	p      *Probe
	o      Options
	faults fault.Faults
}

func (b *builder) fault(field, hint, what string, args ...any) {
	b.faults = append(b.faults, fault.Fault{Where: field, What: fmt.Sprintf(what, args...), Hint: hint})
}

// protocol processes the kind and the protocol settings.
func (b *builder) protocol() {
	p := b.p
	p.Kind = cmp.Or(p.Kind, "roundtrip")
	var known bool
	if p.kind, known = kinds()[p.Kind]; !known {
		b.fault("kind", fault.Suggest(p.Kind, Kinds(), "the kinds are "+strings.Join(Kinds(), ", ")), "unknown kind %q", p.Kind)
	}
	switch p.Version {
	case "", "5", "5.0":
		p.version = packet.V5
	case "3.1.1", "311":
		p.version = packet.V311
	case "3.1", "31":
		p.version = packet.V31
	default:
		b.fault("version", "use 5.0, 3.1.1 or 3.1", "unknown MQTT version %q", p.Version)
	}
	p.qos = 1
	if p.QoS != nil {
		p.qos = *p.QoS
	}
	if p.qos > 2 {
		b.fault("qos", "", "must be 0, 1 or 2, not %d", p.qos)
	}
	p.KeepAlive = cmp.Or(p.KeepAlive, time.Minute)
	if p.KeepAlive%time.Second != 0 || p.KeepAlive < 0 || p.KeepAlive > math.MaxUint16*time.Second {
		b.fault("keep_alive", "for example 60s", "must be in whole seconds, at most %ds", math.MaxUint16)
	}
	if p.Cut && (p.Kind != "qos" || p.qos == 0) {
		b.fault("cut", "", "requires the kind qos with QoS 1 or 2, because QoS 0 allows losses")
	}
	if p.Retained && (p.Kind != "subscribe" || p.Subscribe+p.Publish == "") {
		b.fault("retained", "set `kind: subscribe` and the topic", "requires the kind subscribe and a topic to which others publish")
	}
	if p.Count < 0 || p.Count > maxCount {
		b.fault("count", "", "must be 1 to %d messages", maxCount)
	}
}

// target processes the target and the network settings.
func (b *builder) target() {
	p := b.p
	url := p.Target
	web := p.Kind == "http"
	if web {
		url = strings.Replace(strings.Replace(url, "https://", "wss://", 1), "http://", "ws://", 1)
	}
	var err error
	switch p.target, err = dial.Parse(url); {
	case p.Target == "":
		b.fault("target", "for example mqtt://localhost:1883", "the probe has no target")
	case web && url == p.Target:
		b.fault("target", "for example https://broker.example/api/echo", "the kind http requires a URL with http:// or https://")
	case err != nil:
		b.fault("target", "for example mqtt://localhost:1883", "%v", err)
	case p.Kind == "tls" && p.target.Scheme != "tls" && p.target.Scheme != "wss":
		b.fault("target", "for example mqtts://broker.example", "the kind tls requires a URL with mqtts:// or wss://")
	}
	p.shown = p.target.String()
	for _, x := range [][2]string{{"tcp://", "mqtt://"}, {"tls://", "mqtts://"}} { // the common schemes
		if rest, ok := strings.CutPrefix(p.shown, x[0]); ok {
			p.shown = x[1] + rest
		}
	}
	if path, _, query := strings.Cut(p.shown, "?"); query {
		p.shown = path + "?..."
	}
	if web {
		scheme, _, _ := strings.Cut(p.Target, "://")
		_, rest, _ := strings.Cut(p.shown, "://")
		p.shown = scheme + "://" + rest
		// The probe implements HTTP itself.
		p.target.Scheme = map[string]string{"ws": "tcp", "wss": "tls"}[p.target.Scheme]
	}
	if b.o.Net != nil {
		p.net = *b.o.Net
		return
	}
	if p.Family != 0 && p.Family != 4 && p.Family != 6 {
		b.fault("family", "", "must be 4 or 6, not %d", p.Family)
	} else if p.Family != 0 {
		p.net.Network = fmt.Sprintf("tcp%d", p.Family)
	}
	files := dial.TLSFiles{
		Cert:       b.path(p.Cert),
		Key:        b.path(p.Key),
		PKCS12:     b.path(p.PKCS12),
		ServerName: p.ServerName,
		ALPN:       p.ALPN,
		Insecure:   p.Insecure,
	}
	for _, ca := range p.CA {
		files.CAs = append(files.CAs, b.path(ca))
	}
	files.Password = b.secret("key_password", "", p.KeyPasswordFile, p.KeyPasswordEnv)
	if p.net.TLS, err = dial.LoadTLS(files); err != nil {
		field := "ca"
		switch {
		case p.PKCS12 != "":
			field = "p12"
		case p.Cert != "" || p.Key != "":
			field = "cert"
		case len(p.CA) == 0 && len(p.ALPN) > 0:
			field = "alpn"
		}
		b.fault(field, dial.Hint(err), "%v", err)
	}
}

// stamp records the size and modification time of each file that the Check refers to; see Probe.Stamp.
func (b *builder) stamp() {
	p := b.p
	files := []string{p.MessageFile, p.UsernameFile, p.PasswordFile, p.KeyPasswordFile, p.Cert, p.Key, p.PKCS12}
	for _, name := range append(files, p.CA...) {
		if i, err := os.Stat(b.path(name)); err == nil { // otherwise it is not set, or reading it will report the error
			p.stamp += fmt.Sprintf("%s %d %d\n", name, i.Size(), i.ModTime().UnixNano())
		}
	}
}

func (b *builder) path(name string) string {
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(b.o.Folder, name)
}

// sample replaces each placeholder in a text by a valid value.
func sample(text string) string {
	r := &Result{Run: 1, Start: time.Date(2006, 1, 2, 15, 4, 5, 0, time.UTC), Location: "here", Probe: "probe"}
	return placeholders(r, "abcdefghijkl").Replace(text)
}

// topics processes the topics and ensures that a run can recognize its own messages.
func (b *builder) topics() {
	p := b.p
	subscribe := checkFilter
	if p.stateful != nil {
		subscribe = p.stateful.CheckFilter
	}
	if p.Publish == "" && p.Subscribe != "" && !strings.ContainsAny(p.Subscribe, "+#") {
		p.Publish = p.Subscribe
	}
	if p.Publish == "" {
		p.Publish = "myelin-probe/{nonce}"
		p.ownTopic = true
	}
	if p.Subscribe == "" && p.Kind == "request" {
		p.Subscribe = "myelin-probe/{nonce}/answer"
	}
	p.Subscribe = cmp.Or(p.Subscribe, p.Publish)
	const hint = "the placeholders are {run}, {nonce}, {time}, {location} and {name}"
	for _, f := range []struct {
		field, value string
		check        func(string) error
	}{{"publish", p.Publish, topic.CheckName}, {"subscribe", p.Subscribe, subscribe}} {
		s := sample(f.value)
		if strings.ContainsAny(s, "{}") {
			b.fault(f.field, hint, "%.100q contains an unknown placeholder", f.value)
		} else if err := f.check(s); err != nil {
			b.fault(f.field, "for example home/kitchen; + and # are allowed only in subscribe", "%.100q: %v", f.value, err)
		}
	}
}

func checkFilter(s string) error {
	_, err := topic.ParseFilter(s)
	return err
}

// payload processes the message.
func (b *builder) payload() {
	p := b.p
	given := 0
	for _, s := range []string{p.Message, p.MessageFile, p.MessageJSON} {
		if s != "" {
			given++
		}
	}
	if given > 1 || (given > 0 && p.Size > 0) {
		b.fault("message", "", "set only one of message, message_file, message_json and size")
	}
	limit := maxPayload
	if p.Kind == "will" {
		limit = math.MaxUint16
	}
	if p.Size < 0 || p.Size > limit {
		b.fault("size", "", "must be 0 to %d bytes", limit)
	}
	p.text = cmp.Or(p.MessageJSON, p.Message)
	if p.MessageJSON != "" && !json.Valid([]byte(sample(p.text))) {
		b.fault("message_json", `for example {"run": {run}, "at": "{time}"}`, "not valid JSON after replacing the placeholders")
	}
	if p.MessageFile != "" {
		var err error
		if p.fixed, err = readable.File(b.path(p.MessageFile), limit); err != nil {
			b.fault("message_file", "", "%v", err)
		}
	}
	defaultPayloadHasNonce := given == 0 && (p.Size == 0 || p.Size >= 12)
	hasNonce := strings.Contains(p.Publish+p.text, "{nonce}") || defaultPayloadHasNonce
	p.mayFallBack = p.Version == "" && (hasNonce || !slices.Contains(p.kind.phases, Delivery))
	if p.version < packet.V5 && !hasNonce && slices.Contains(p.kind.phases, Delivery) {
		b.fault("message", "add {nonce} to the message or its topic, or use MQTT 5.0, which carries it in a user property",
			"runs could not distinguish their messages")
	}
}

// credentials processes user name and password.
func (b *builder) credentials() {
	p := b.p
	p.username = b.secret("username", p.Username, p.UsernameFile, p.UsernameEnv)
	if s := b.secret("password", "", p.PasswordFile, p.PasswordEnv); p.PasswordFile != "" || p.PasswordEnv != "" {
		p.password = []byte(s)
	}
	if b.o.Password != nil {
		p.password = b.o.Password
	}
	if t := &p.target; p.username == "" && t.User != "" {
		p.username = t.User
		if t.HasPassword && p.password == nil {
			p.password = []byte(t.Password)
		}
	}
	p.mayFallBack = p.mayFallBack && (p.password == nil || p.username != "")
	if p.password != nil && p.username == "" && p.version < packet.V5 {
		b.fault("username", "", "a password without a user name is not allowed in MQTT %v", p.version) // [MQTT3-3.1.2-22]
	}
}

// secret returns a setting that may be given as a literal value, a file name or an environment variable. At most one of
// the three may be set. field names the setting in errors.
func (b *builder) secret(field, value, file, env string) string {
	if (value != "" && file+env != "") || (file != "" && env != "") {
		b.fault(field+"_file", "", "%s is set more than once", field)
		return ""
	}
	if file != "" {
		text, err := secret.ReadFile(b.path(file))
		if err != nil {
			b.fault(field+"_file", readable.Hint(b.path(file), err), "%v", err)
		}
		return strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\r")
	}
	if env != "" {
		if b.o.Getenv != nil {
			value = b.o.Getenv(env)
		}
		if value == "" {
			b.fault(field+"_env", "set it for the program that runs the probe", "the environment variable %s is not set", env)
		}
	}
	return value
}

// timeouts checks the durations and sets the default timeout of a run.
func (b *builder) timeouts() {
	p := b.p
	all := runTimeout + p.Listen
	for ph, d := range p.Timeouts {
		if d <= 0 {
			b.fault("timeouts", "for example 2s", "%v: %v is not a valid duration", ph, d)
		}
		if ph == Total {
			b.fault("timeouts", "use timeout to limit the whole run", "total is not a single phase")
		}
		all += d
	}
	p.Timeout = cmp.Or(p.Timeout, all)
	for field, d := range map[string]time.Duration{"timeout": p.Timeout, "listen": p.Listen, "silent": p.Silent} {
		if d < 0 {
			b.fault(field, "for example 10s", "%v is not a valid duration", d)
		}
	}
	if p.ForgetAfter != 0 && p.ForgetAfter <= p.Silent {
		b.fault("forget_after", "for example 168h", "%v is not longer than silent, so no device would be reported", p.ForgetAfter)
	}
}

// conditions compiles the assertions and checks that the kind provides their variables.
func (b *builder) conditions() {
	p := b.p
	for i, source := range p.Assert {
		field := fmt.Sprintf("assert[%d]", i)
		a, err := newAssertion(source)
		if err != nil {
			b.fault(field, "for example `delivery < 300ms` or `payload.temperature > 15`", "%s: %v", source, err)
			continue
		}
		for _, n := range a.Names() {
			if p.kind.about != "" && !p.kind.has(n) {
				b.fault(field, "", "%s: the kind %s does not provide %s", source, p.Kind, n)
			}
		}
		a.discreet = p.Keys != "" // failures do not show what was encrypted
		p.assertions = append(p.assertions, a)
	}
}
