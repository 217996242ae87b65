package mosquittotools

import (
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// settings are the values of all options.
type settings struct {
	name       string // of the tool
	host       string
	port       int // -1: the default of the protocol
	unix       string
	bind       string
	proxy      string
	webSocket  bool
	version    packet.Version
	hasVersion bool
	id         string
	hasID      bool
	idPrefix   string
	username   string
	password   string
	hasUser    bool
	hasPass    bool
	keepAlive  time.Duration
	persistent bool // -c
	expiry     time.Duration
	hasExpiry  bool
	inflight   int

	tls   tlsSettings
	noTLS bool
	will  willSettings

	qos      packet.QoS
	topics   []string
	response string
	retain   bool
	source   source

	without       []string // -T
	unsubscribe   []string
	count         int
	limit         time.Duration // -W
	onlySubscribe bool
	noRetained    bool
	onlyRetained  bool
	remove        bool
	asPublished   bool
	handling      byte    // of retained messages
	share         float64 // percent of the messages that are printed
	verbose       bool
	format        format
	formatted     bool // by -F
	noNewline     bool
	pretty        bool
	watch         bool
	rate          bool
	latency       bool

	optionsFile string // -o
	properties  properties
	debug       bool
	quiet       bool
}

type tlsSettings struct {
	on              bool // by the scheme of a URL
	system          bool // --tls-use-os-certs
	cafile, capath  string
	cert, key, form string
	version, alpn   string
	ciphers         string
	keyLog          string
	anyName         bool
	psk, pskID      string
}

type willSettings struct {
	topic, payload string
	hasPayload     bool
	qos            packet.QoS
	retain         bool
}

// source is the source of a publisher's payloads.
type source struct {
	kind   byte // one of the options m, f, l, s and n; 0: none was given
	text   string
	repeat int
	delay  time.Duration
}

func newSettings(name string) *settings {
	s := &settings{name: name, host: "localhost", port: -1, version: packet.V311, keepAlive: time.Minute, inflight: 20, share: 100}
	s.source.repeat = 1
	if name == "mosquitto_rr" {
		s.version = packet.V5
	}
	return s
}
