// Command mochi runs the broker of github.com/mochi-mqtt/server, so that it can be measured beside others. It is a
// module of its own, which keeps that broker out of the product's dependencies.
package main

import (
	"crypto/tls"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/signal"
	"syscall"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/listeners"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "mochi: error:", err)
		os.Exit(1)
	}
}

func run() error {
	listen := flag.String("listen", "127.0.0.1:1883", "address to listen on")
	cert := flag.String("cert", "", "`file` with the certificate; empty: no TLS")
	key := flag.String("key", "", "`file` with its key")
	streams := flag.Bool("streams", false, "use large buffers, which suit clients with many messages")
	version := flag.Bool("version", false, "print the broker's version and exit")
	flag.Parse()
	if *version {
		fmt.Println("mochi-mqtt", mqtt.Version)
		return nil
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)

	options := &mqtt.Options{
		Logger:       slog.New(slog.DiscardHandler),
		Capabilities: mqtt.NewDefaultServerCapabilities(),
	}
	options.Capabilities.MaximumInflight = math.MaxUint16
	if *streams { // the buffers cost memory for each connection
		options.ClientNetReadBufferSize = 32 << 10
		options.ClientNetWriteBufferSize = 32 << 10
	}
	server := mqtt.New(options)
	if err := server.AddHook(new(auth.AllowHook), nil); err != nil {
		return err
	}
	config := listeners.Config{ID: "tcp", Address: *listen}
	if *cert != "" {
		c, err := tls.LoadX509KeyPair(*cert, *key)
		if err != nil {
			return err
		}
		config.TLSConfig = &tls.Config{Certificates: []tls.Certificate{c}}
	}
	if err := server.AddListener(listeners.NewTCP(config)); err != nil {
		return err
	}
	if err := server.Serve(); err != nil {
		return err
	}
	<-stop
	return server.Close()
}
