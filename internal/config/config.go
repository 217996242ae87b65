// Package config reads a YAML file, the environment and the flags into one plain struct. It reports all errors at once,
// each with its location and a hint.
//
// A setting is a field of Config, with its documentation as the comment, and its name, default and range as tags. The
// file's keys, the environment variables, the flags and docs/reference/configuration.md all come from that. Flags
// override the environment, which overrides the file.
//
// The package does not know what the settings do: package daemon hands them to the broker. It starts no goroutine and
// reads nothing but the file that it is given. Start reading at Load.
package config

import "time"

// Config holds every setting of `myelin serve`, with defaults filled in. Each comment is the documentation of its
// setting.
type Config struct {
	// Addresses where clients connect: `tcp://host:port`, `tls://host:port`, `unix:///path/of/socket`,
	// `ws://host:port/path` or `wss://host:port/path`. The default path is `/mqtt`; `/*` accepts any. Without a host,
	// all addresses of the machine are used; `localhost` is 127.0.0.1 and ::1. In the file an entry is a URL, or `url`
	// with the listener's own settings, such as a section `tls`. A flag is repeated for each URL; in the environment,
	// commas separate them. They replace the list in the file, which replaces the default.
	Listeners []Listener `key:"listeners,restart" name:"listen"`
	// Connection driver: `reactor` (only on Linux: one event loop per processor), `goroutine` (one goroutine per
	// connection, on every system), or `auto`, the best one for the system.
	IO string `key:"io,restart" default:"auto" words:"auto reactor goroutine"`
	// Number of event loops of the reactor. 0: one for each processor that the program may use.
	Loops int `key:"loops,restart" range:"0..1024"`
	// Directory for sessions with their queues, and for retained messages. It is created with mode 0700. A relative
	// path in the file, and the default, are relative to the file's folder; in the environment, in a flag, or without a
	// file, to the working directory.
	Data string `key:"data,restart" default:"myelin-data" check:"data"`
	// What an acknowledgement promises: `fsync`: the message is on disk; `async`: it will be within a second; `memory`:
	// nothing after the end of the program, and `data` is not used.
	Durability string `key:"durability,restart" default:"fsync" words:"fsync async memory"`
	// Time that a stop (SIGTERM) may take to disconnect clients and write pending data. After it, connections are
	// closed at once.
	ShutdownGrace time.Duration `key:"shutdown_grace" default:"10s" range:"10ms..1h"`
	// Whether a stop sends a DISCONNECT with reason code 0x8B to MQTT 5 clients. Otherwise their connections are only
	// closed, because programs with libmosquitto before 2.0.15 do not reconnect after a DISCONNECT.
	ShutdownDisconnect bool `key:"shutdown_disconnect"`
	// Whether clients without a client identifier are accepted and get one. `false`: they are refused.
	AllowEmptyClientID bool `key:"allow_empty_client_id" default:"true"`
	// Loopback address (`127.0.0.1:6060`) that serves Go's profiles under /debug/pprof/. Empty: off.
	Pprof string `key:"pprof,restart" check:"pprof"`

	Access         Access         `section:"access"` // for listeners without a section of their own
	Socket         Socket         `section:"socket"` // likewise
	Authentication Authentication `section:"authentication"`
	JWT            JWT            `section:"jwt"`
	AuthHTTP       AuthHTTP       `section:"auth_http"`
	Authorization  Authorization  `section:"authorization"`
	TLS            TLS            `section:"tls"` // for listeners without a section of their own
	ACME           ACME           `section:"acme"`
	Disk           Disk           `section:"disk"`
	Log            Log            `section:"log"`
	Limits         Limits         `section:"limits"`
	Quotas         Quotas         `section:"quotas"` // unless the listener or the user overrides them
	Queue          Queue          `section:"queue"`
	Shared         Shared         `section:"shared"`
	Retain         Retain         `section:"retain"`
	Sys            Sys            `section:"sys"`
	HTTP           HTTP           `section:"http"`
	Cluster        Cluster        `section:"cluster"`
	Leaf           Leaf           `section:"leaf"`
	Tracing        Tracing        `section:"tracing"`
	Monitor        Monitor        `section:"monitor"`

	UserQuotas []UserQuotas // from quotas.users and quotas.roles
}

// Listener is one place where clients connect.
type Listener struct {
	URL string // tcp or tls://host:port, unix:///path, ws or wss://host:port/path
	TLS *TLS   // merged with section tls; nil unless the scheme is tls or wss
	// Systemd is the name of the socket that systemd has opened for the listener. If it is empty, sockets are matched
	// by address.
	Systemd string
	// Access is the listener's own section, merged with the general one. It is nil if the listener has none.
	Access *Access
	Socket *Socket // likewise
	Quotas *Quotas // likewise
	// Authentication lists the listener's own methods. If it is empty, section authentication applies.
	Authentication []string
}

// Default returns the default settings. The broker then listens on loopback only.
func Default() Config {
	c := Config{Listeners: []Listener{{URL: "tcp://localhost:1883"}, {URL: "ws://localhost:8083/mqtt"}}}
	for _, k := range Keys() {
		if k.defaultText != "" {
			k.set(&c, k.defaultText) // TestTags checks that the default is valid
		}
	}
	return c
}
