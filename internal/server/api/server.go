package api

import (
	"compress/gzip"
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/gzhttp"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/web"
)

// Options configure a Server.
type Options struct {
	Broker *broker.Broker // nil: only a monitor, or a node that waits
	Logger *slog.Logger
	Tokens string // file with API tokens; "": only the control socket can be used
	Logins string // file with the key that signs the sessions of browsers; "": they end with this program
	// Public lists paths with the role Open that need no token on any listener.
	Public []string
	// PublicURL is the URL of the web page behind a reverse proxy. If it is set, loopback listeners require tokens like
	// any other listener.
	PublicURL string
	// MaxConns limits the number of connections, not counting the control socket. Default: 256.
	MaxConns int

	// Information that the broker does not have.
	Settings                  func() (inEffect, overruled []Setting) // nil: no settings
	Reload                    func() Reload                          // nil: no reloads
	Version, Data, Durability string
	// ReloadNow reads the configuration again. nil: this program cannot.
	ReloadNow func(context.Context) (Reloaded, error)
	// Authority returns the certificate of the broker's own authority as PEM, or "". It may be nil.
	Authority func() string
	// Fingerprint returns the fingerprint of the certificate that the broker's own authority has issued to the broker.
	// It may be nil.
	Fingerprint func() string
	// Reach returns where devices connect, or nil. It may be nil.
	Reach func() *Reach
	// Access knows the users and the access rules. nil: there are none.
	Access *Access
	Hooks
}

// Hooks are what the parts of the program add to a Server. Each may be empty.
type Hooks struct {
	// Operations are served beside the server's own.
	Operations []Operation
	// Routes add handlers that are not operations. New calls them.
	Routes []func(*Server)
	// Introduce holds functions that add fields to the answer of whoami.
	Introduce []func(context.Context, *Visitor)
	// Offers holds values that a part provides to later parts. It also works in a program without a broker.
	Offers []any
	// OnClose holds functions that run after the last request.
	OnClose []func()

	// Ready returns why the program is not ready. It replaces the broker's answer.
	Ready func() error
	// Waiting returns why there is no broker yet. If it is set, the server answers only health checks and Early
	// operations.
	Waiting func() error
	// Backup replaces the broker's backup.
	Backup func(ctx context.Context, dir string) error
	// Downloaded adds the download of a backup to the audit trail.
	Downloaded func(ctx context.Context, who Sender, file string) error
	// Findings replaces the findings about the clients of this node with those about all devices. See Server.Findings.
	Findings func(ctx context.Context, s *Server, client string, period time.Duration) Findings
	// ClientsOfDevice returns the clients that take the commands of a device, and whether there is such a device.
	ClientsOfDevice func(ctx context.Context, s *Server, name string) (clientIDs []string, isKnown bool)
	// Nodes reaches the servers of the other nodes.
	Nodes *Nodes
	// StoredToken finds a token that is not in the file, by its hash.
	StoredToken func(hash [sha256.Size]byte) (Sender, bool)
	// StoredUsers calls add for each wanted user that Access does not know.
	StoredUsers func(wanted func(name string, roles []string) bool, add func(AccessUser))
	// Embeddable reports whether pages of other sites may send a request.
	Embeddable func(*http.Request) bool
}

// Server is an HTTP server with any number of listeners. Create it with New, add handlers with Handle, then call
// Serve for each listener.
type Server struct {
	o         Options
	tokens    tokens
	logins    logins
	rates     clientRates
	responses responses
	conns     *connLimiter
	lists     clientLists
	watched   watchedClients
	downloads downloads
	started   time.Time
	mux       *http.ServeMux
	// operations routes the GET operations, for the internal requests of event streams.
	operations *http.ServeMux
	maxBodies  map[string]func() int64                  // by path; see Operation.MaxBody
	forNodes   http.ServeMux                            // what other nodes may relay
	page       atomic.Pointer[func(remote bool) string] // nil: SetAddress was not called
	proxy      *proxy                                   // nil without Options.PublicURL
	http       http.Server
	run        sync.WaitGroup
	stop       context.CancelFunc
	once       sync.Once
	// successor answers in place of this server, and predecessor has its listeners. See TakeOver.
	successor   atomic.Pointer[Server]
	predecessor *Server
	// healthy and ready return why the broker, or the monitor without a broker, does not work.
	healthy, ready func() error
}

// openAPI describes the operations. A test writes it.
//
//go:embed openapi.json
var openAPI []byte

// RequestTime, AnswerTime and the other limits apply to each request. A handler that needs more time, for example
// to send events, sets its own deadlines with http.ResponseController.
const (
	headerTime  = 10 * time.Second
	RequestTime = 30 * time.Second
	AnswerTime  = time.Minute
	idleTime    = 2 * time.Minute
	headerBytes = 16 << 10
	bodyBytes   = 1 << 20
	maxConns    = 256 // see Options.MaxConns
)

// New returns a server without listeners. Each part adds its Hooks to the options.
func New(o Options, parts ...func(*Options)) *Server {
	for _, extend := range parts {
		extend(&o)
	}
	if o.MaxConns <= 0 {
		o.MaxConns = maxConns
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &Server{
		o: o, tokens: tokens{file: o.Tokens, log: o.Logger}, logins: logins{file: o.Logins},
		started: time.Now(), mux: http.NewServeMux(), operations: http.NewServeMux(), stop: stop,
		maxBodies: map[string]func() int64{}, proxy: newProxy(o.PublicURL),
	}
	s.conns = newConnLimiter(o.MaxConns)
	s.http = http.Server{
		Handler: http.HandlerFunc(s.serve), MaxHeaderBytes: headerBytes,
		ReadHeaderTimeout: headerTime, ReadTimeout: RequestTime, WriteTimeout: AnswerTime, IdleTimeout: idleTime,
		ErrorLog:    slog.NewLogLogger(o.Logger.Handler(), slog.LevelDebug),
		ConnState:   s.conns.follow,
		BaseContext: func(ln net.Listener) context.Context { return s.throughListener(ctx, ln) },
		ConnContext: throughConn,
	}
	s.healthy = func() error { return nil }
	s.ready = func() error { return nil }
	if o.Broker != nil {
		s.healthy = o.Broker.Healthy
		s.ready = o.Broker.Ready
	}
	if o.Ready != nil {
		s.ready = o.Ready
	}
	page := web.Handler()
	for _, path := range []string{"/{$}", "/logo.svg", "/css/", "/js/"} {
		s.mux.Handle("GET "+path, page) // anybody may load the page, but not its data
	}
	s.Handle("GET /healthz", Open, health(s.healthy))
	s.Handle("GET /readyz", Open, health(s.ready))
	all := slices.Concat(Operations(), o.Operations)
	s.Handle("GET "+Prefix+"/openapi.json", Open, serveDescription(all, o.Broker != nil || o.Waiting != nil))
	s.handleOperations(all)
	s.Handle("POST "+tunnelPath, Operate, http.HandlerFunc(s.serveTunnel))
	if o.Broker != nil && o.Data != "" && o.Durability != "memory" {
		s.downloads.open(o.Data)
		s.HandleUnguarded("GET "+downloadPath, s.serveDownload)
	}
	for _, route := range o.Routes {
		route(s)
	}
	if o.Nodes != nil {
		o.Nodes.Answer(s.serveNode)
	}
	return s
}

func (s *Server) handleOperations(all []Operation) {
	compress, err := gzhttp.NewWrapper(gzhttp.EnableZstd(false), gzhttp.CompressionLevel(gzip.BestSpeed))
	if err != nil {
		panic(err) // impossible: the options are valid
	}
	for _, x := range all {
		pattern := x.Method + " " + Prefix + x.Path
		h := s.serveOperation(x)
		if x.Is(ForUsers) {
			x.Need |= orUser
		}
		if x.MaxBody != nil {
			s.maxBodies[Prefix+x.Path] = x.MaxBody
		}
		if x.Node != nil {
			s.HandleForNodes(pattern, x.Need, h)
		}
		if x.Is(Tapping) { // a compressor would hold the packets back
			s.Handle(pattern, x.Need, h)
			continue
		}
		s.Handle(pattern, x.Need, compress(h))
		if x.Method == http.MethodGet && !x.Streams() {
			s.operations.Handle(pattern, permit(x.Need, h))
		}
	}
}

// Handle adds a handler that only callers with the given role may use. The pattern has the syntax of http.ServeMux.
// Call Handle before Serve.
//
// The body of a request is limited to 1 MiB. The response headers forbid caching and display in a browser; the handler
// may change them.
func (s *Server) Handle(pattern string, need Role, h http.Handler) {
	s.mux.Handle(pattern, s.requireRole(need, h))
}

// HandleUnguarded adds a handler that requires no token on any listener. The handler must do its own authorization.
func (s *Server) HandleUnguarded(pattern string, h http.HandlerFunc) { s.mux.Handle(pattern, h) }

// Broker returns the broker. It is nil only for operations that are Standalone or Early.
func (s *Server) Broker() *broker.Broker { return s.o.Broker }

// Logger returns the server's log.
func (s *Server) Logger() *slog.Logger { return s.o.Logger }

// Version returns the version of the program.
func (s *Server) Version() string { return s.o.Version }

// Started returns when the server was created.
func (s *Server) Started() time.Time { return s.started }

// FileTokens returns the name of the token file and the tokens in it. The caller must not modify the slice.
func (s *Server) FileTokens() (file string, all []Token) { return s.tokens.file, s.tokens.list() }

// ShareLogins stores the signing key for browser sessions in the catalog c, so that a login is valid on every node.
// Call it before Serve.
func (s *Server) ShareLogins(c store.Catalog) error { return s.logins.follow(c) }

// SetAddress sets the function that returns the URL of the web page. The function is called for each new login link,
// because the machine's address may change. If its argument is true, the function should return a URL that other
// machines can reach, if there is one.
func (s *Server) SetAddress(url func(remote bool) string) { s.page.Store(&url) }

// Serve answers requests on a listener until Close is called or the listener is closed. The server owns the
// listener.
func (s *Server) Serve(ln net.Listener) {
	s.run.Go(func() {
		if err := s.http.Serve(ln); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			s.o.Logger.Error("http listener ended", "address", ln.Addr().String(), "err", err)
		}
	})
}

// TakeOver makes s handle the requests on the listeners and connections of another server. Afterwards s owns that
// server. Call TakeOver instead of Serve.
func (s *Server) TakeOver(from *Server) {
	s.page.Store(from.page.Load())
	s.predecessor = from
	s.conns = from.conns
	from.successor.Store(s)
}

// closeTimeout is how long Close waits for running requests.
const closeTimeout = time.Second

// Close closes the listeners, cancels the contexts of running requests, and waits for them. Further calls only wait.
func (s *Server) Close() {
	s.once.Do(func() {
		if s.predecessor != nil {
			s.predecessor.Close()
		}
		s.stop()
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		if s.http.Shutdown(ctx) != nil {
			_ = s.http.Close() // the remaining sockets are not needed any more
		}
		s.run.Wait()
		for _, f := range s.o.OnClose {
			f()
		}
		s.downloads.end()
		s.rates.forget()
		s.lists.forget()
	})
}

// serveDescription serves the OpenAPI document for the given operations. If broker is false, it lists only the
// Standalone operations.
func serveDescription(all []Operation, broker bool) http.Handler {
	offered := map[string]bool{}
	for _, o := range all {
		offered[o.Path] = broker || o.Is(Standalone)
	}
	text := sync.OnceValue(func() []byte { return describeOnly(openAPI, offered) })
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/vnd.oai.openapi+json;version=3.1")
		_, _ = w.Write(text()) // fails only if the client is gone
	})
}

// health returns the handler for a health check. The handler calls the given function, and responds with "ok" if it
// returns nil, or else with status 503 and the error.
func health(wrong func() error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if err := wrong(); err != nil {
			Refuse(w, Problem{Status: http.StatusServiceUnavailable, Detail: err.Error()})
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = w.Write([]byte("ok\n")) // fails only if the client is gone
	})
}
