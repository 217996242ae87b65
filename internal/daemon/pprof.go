package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	httppprof "net/http/pprof"
	"sync"
	"time"
)

// debugServer serves Go's profiles over HTTP; nil: it is off.
type debugServer struct {
	http http.Server
	wg   sync.WaitGroup
}

// startPprof serves /debug/pprof/ on addr, which is a loopback address: the
// configuration allows no other.
func startPprof(addr string, log *slog.Logger) (*debugServer, error) {
	if addr == "" {
		return nil, nil
	}
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, ListenHint(fmt.Errorf("listen for pprof: %w", err), "--pprof")
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", httppprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", httppprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", httppprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", httppprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", httppprof.Trace)
	d := &debugServer{http: http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}}
	d.wg.Go(func() {
		if err := d.http.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			log.Error("pprof ended", "err", err)
		}
	})
	log.Info("serving profiles", "url", "http://"+ln.Addr().String()+"/debug/pprof/")
	return d, nil
}

// stop closes the server and its requests, and waits for it.
func (d *debugServer) stop() {
	if d == nil {
		return
	}
	_ = d.http.Close() // it only closes sockets
	d.wg.Wait()
}

func (d *daemon) servePprof() (stop func(), err error) {
	s, err := startPprof(d.started.Pprof, d.log)
	return s.stop, err
}
