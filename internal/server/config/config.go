// Package config reads a YAML file, the environment and the flags into one plain struct. It reports all errors at once,
// each with its location and a hint.
//
// A setting is a field of Config or of a struct in it, such as broker.Options, with its documentation as the comment,
// and its name, default and range as tags. The file's keys, the environment variables, the flags and
// docs/reference/configuration.md all come from that. Flags override the environment, which overrides the file.
//
// Each part of the program adds its own section, see Part.
//
// The package does not know what the settings do: package daemon hands them to the broker. It starts no goroutine and
// reads nothing but the file that it is given. Start reading at Load.
package config

import (
	"reflect"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// Config holds every setting of `myelin serve`, with defaults filled in. Each comment is the documentation of its
// setting.
type Config struct {
	// Addresses where clients connect: `tcp://host:port`, `tls://host:port`, `unix:///path/of/socket`,
	// `ws://host:port/path` or `wss://host:port/path`. The default path is `/mqtt`; `/*` accepts any path. Without a
	// host, the broker listens on all addresses; `localhost` means 127.0.0.1 and ::1. In the file, each entry is either
	// a URL, or `url` plus the listener's own settings, such as a `tls` section. Repeat the flag for each URL, or
	// separate URLs with commas in the environment. Either one overrides the list in the file and the default.
	Listeners []Listener `key:"listeners" name:"listen"`
	// Directory for sessions, their queues and retained messages. It is created with mode 0700. The default, and a
	// relative path in the configuration file, are relative to that file's directory. A path in the environment or a
	// flag, or the default without a file, is relative to the working directory.
	Data string `key:"data,file" default:"myelin-data" check:"data" reload:"restart"`
	// What an acknowledgement guarantees: `fsync`: the message is on disk; `async`: it will be on disk within a second;
	// `memory`: nothing survives a broker stop, and `data` is not used.
	Durability string `key:"durability" default:"fsync" words:"fsync async memory" reload:"restart"`
	// Whether listeners without an authentication method may accept every client. `false`: the broker refuses to start
	// if other machines can reach such a listener, or if it has had users; see docs/reference/access.md.
	AllowUnauthenticated bool `key:"allow_unauthenticated"`
	// Whether clients with an empty client ID are accepted and assigned one. `false`: they are refused.
	AllowEmptyClientID bool `key:"allow_empty_client_id" default:"true"`
	// Loopback address (`127.0.0.1:6060`) that serves Go's profiles under /debug/pprof/. Empty: off.
	Pprof string `key:"pprof" check:"pprof" reload:"restart"`

	Access         Access         `section:"access"`         // for listeners without a section of their own
	Socket         broker.Socket  `section:"socket"`         // likewise
	Authentication auth.Options   `section:"authentication"` // with the sections jwt and auth_http
	Authorization  Authorization  `section:"authorization"`
	TLS            TLS            `section:"tls"` // for listeners without a section of their own
	ACME           ACME           `section:"acme" reload:"restart"`
	Log            Log            `section:"log"`
	Broker         broker.Options `zero:"default"` // limits, queue and more, including the quotas of users and listeners
	Retain         Retain         `section:"retain" reload:"restart"`
	Outcomes       Outcomes       `section:"outcomes" reload:"restart"`
	Quotas         broker.Quota   `section:"quotas"` // unless the listener or the user overrides them
	HTTP           HTTP           `section:"http" reload:"restart"`

	// Sections maps the name of each part's section to a pointer to its settings; see [Of]. Copies of a Config share
	// these settings.
	Sections map[string]any
	// These two describe the store, for the daemon and all parts. A part sets them in Part.Finish.
	Node        string // this broker's name in its cluster; "": it runs alone
	StoredUsers bool   // the store keeps users and roles

	Source Source
}

// Source says where a configuration came from. It holds no settings.
type Source struct {
	File      string  // "": there is none
	EmptyFile string  // the name of the file, if it has nothing but comments
	Listeners []Fault // the place of each listener; none for the default ones
	Parts     []Part  // the parts whose sections were read
	// EarlierImport says that `myelin config import` wrote the listeners before allow_unauthenticated existed. It left
	// a listener without authentication only if Mosquitto's configuration allowed anonymous clients.
	EarlierImport bool
	// QueueLimitsSet says which queue limits the user has set explicitly. Queues may exceed a default limit, but not
	// an explicit one.
	QueueLimitsSet struct{ Messages, Bytes, TotalMessages bool }
}

// Retain holds the setting retain.enabled, which the broker gets inverted as broker.RetainOptions.Disabled.
type Retain struct {
	// Whether messages can be retained. `false`: MQTT 5 clients that publish a retained message are disconnected
	// (reason code 0x9A); messages from older clients are delivered but not retained.
	Enabled bool `key:"enabled" default:"true"`
}

// Outcomes limits the record of what became of tracked messages.
type Outcomes struct {
	// How long the outcome of a tracked message can be looked up after it has become final.
	Keep time.Duration `key:"keep" default:"168h" range:"1s..8760h"`
	// Memory for the outcomes, at about 250 bytes for each recipient and each message. At the limit, the oldest
	// outcomes are deleted. If too many recipients still wait, new tracked messages are refused (MQTT 5: reason code
	// 0x97). The default shrinks if `limits.memory` is below 512 MiB.
	MaxSize int64 `key:"max_size,bytes" default:"64MiB" range:"64KiB..1024GiB"`
}

// Listener is one place where clients connect.
type Listener struct {
	URL string `key:"url,digits"` // tcp or tls://host:port, unix:///path, ws or wss://host:port/path
	TLS *TLS   `key:"tls"`        // merged with section tls; nil unless the scheme is tls or wss
	// Systemd is the name of the socket that systemd has opened for the listener. If it is empty, sockets are matched
	// by address.
	Systemd string `key:"systemd,digits"`
	// Access is the listener's own section, merged with the general one. It is nil if the listener has none.
	Access *Access        `key:"access"`
	Socket *broker.Socket `key:"socket"` // likewise
	Quotas *broker.Quota  `key:"quotas"` // likewise
	// Authentication lists the listener's own methods. If it is empty, section authentication applies.
	Authentication []string `key:"authentication"`
}

// Default returns the default settings. The broker then listens on loopback only.
func Default(parts ...Part) Config {
	c := Config{Listeners: []Listener{{URL: "tcp://localhost:1883"}, {URL: "ws://localhost:8083/mqtt"}}}
	setting.SetDefaults(setting.Keys(reflect.TypeOf(c)), &c)
	c.Sections = map[string]any{}
	c.Source.Parts = parts
	for _, p := range parts {
		if keys, section := p.keys(); section != nil {
			setting.SetDefaults(keys, section)
			c.Sections[p.Section] = section
		}
	}
	return c
}
