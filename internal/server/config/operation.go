package config

// Log says what is logged and how.
type Log struct {
	// Least important lines that are logged.
	Level string `key:"level" default:"info" words:"debug info warn error"`
	// File to which the log is appended. SIGHUP opens it again, for log rotation. Empty: standard error.
	File string `key:"file,file" reload:"restart"`
	// Format of the lines.
	Format string `key:"format" default:"text" words:"text json" reload:"restart"`
}

// HTTP says where the HTTP server listens: health, metrics and the API.
type HTTP struct {
	// Address of the HTTP server for health, metrics and the API: `host:port`; without a host, all addresses of the
	// machine. `auto`: 127.0.0.1:8090, or none if another program uses that port. `off` or empty: none.
	Listen string `key:"listen" default:"auto" check:"http"`
	// PEM file with the HTTP server's certificate and its intermediate certificates. The server then speaks only HTTPS.
	// The file is checked for changes as `reload` in the section `tls` says. Empty: no TLS.
	Cert string `key:"cert,file"`
	// PEM file with the private key. Empty: it is in the certificate file.
	Key string `key:"key,file"`
	// Whether the HTTP server speaks only HTTPS, with the certificate of `tls.authority`, unless `cert` names another.
	Authority bool `key:"authority"`
	// File with the tokens of the API. `myelin ctl token` edits it, and it is read again when it changes. Empty:
	// `tokens` in the `data` directory, if it exists.
	Tokens string `key:"tokens,file"`
	// What other machines may read without a token: `health`: /healthz and /readyz, for load balancers; `metrics`:
	// /metrics, for Prometheus; `status`: /status, the public status page with its badges. None: nothing. On this
	// machine none of them needs a token.
	Open []string `key:"open" words:"health metrics status"`
}

// Tracing says where the broker sends traces of messages.
type Tracing struct {
	// Address of an OpenTelemetry collector that accepts OTLP over HTTP, such as `http://localhost:4318`. It gets spans
	// for the messages whose user property `traceparent` asks for it, see docs/wire.md. Empty: none.
	URL string `key:"url" check:"web"`
}

// Monitor configures the monitor that runs inside the broker.
type Monitor struct {
	// File with probes that this program runs besides the broker, as `myelin monitor` does, see docs/monitoring.md. It
	// is read again at SIGHUP. Empty: none.
	Config string `key:"config,file"`
	// Whether the broker monitors itself: every 10 s it sends a message through each of its listeners that accept
	// clients without credentials. With `identity.enabled` it logs in by itself, and also probes the others, unless
	// they require a certificate. `monitor.config` replaces these probes. Either way, each forward has a probe, see
	// docs/forwards.md.
	Self bool `key:"self"`
}
