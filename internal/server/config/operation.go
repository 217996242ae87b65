package config

// Log says what is logged and how.
type Log struct {
	// Minimum log level.
	Level string `key:"level" default:"info" words:"debug info warn error"`
	// File to which the log is appended. SIGHUP reopens it, for log rotation. Empty: standard error.
	File string `key:"file,file" reload:"restart"`
	// Log format.
	Format string `key:"format" default:"text" words:"text json" reload:"restart"`
}

// HTTP says where the HTTP server listens: health, metrics and the API.
type HTTP struct {
	// Address of the HTTP server for health checks, metrics and the API, as `host:port`. Without a host: all addresses.
	// `auto`: 127.0.0.1:8090, or disabled if that port is in use. `off` or empty: disabled.
	Listen string `key:"listen" default:"auto" check:"http"`
	// PEM file with the HTTP server's certificate and its intermediate certificates. If set, other machines must use
	// HTTPS. The file is checked for changes according to `reload` in the `tls` section. Empty: no TLS.
	Cert string `key:"cert,file"`
	// PEM file with the private key. Empty: the key is in the certificate file.
	Key string `key:"key,file"`
	// Whether the HTTP server uses HTTPS with the certificate from `tls.authority`, unless `cert` is set.
	Authority bool `key:"authority"`
	// File of API tokens, edited by `myelin ctl token` and reloaded when it changes. Empty: `tokens` in the `data`
	// directory, if it exists.
	Tokens string `key:"tokens,file"`
	// Endpoints that other machines may read without a token: `health`: /healthz and /readyz, for load balancers;
	// `metrics`: /metrics, for Prometheus; `status`: /status, the public status page with its badges. None: nothing.
	// Without `public_url`, local requests need no token for `health`, or for any of these if `listen` is loopback.
	Open []string `key:"open" words:"health metrics status"`
	// URL at which a reverse proxy serves the web UI, such as `https://mqtt.example.org`. The server accepts this host
	// name and uses the URL in login links. Local requests then need the same tokens as remote ones, because they may
	// come from the proxy. Empty: no proxy.
	PublicURL string `key:"public_url" check:"page"`
}
