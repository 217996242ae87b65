package compare

import (
	"context"
	"fmt"
	"net"
	"time"
)

// service is the server's side of a transport, and knows how devices connect to it.
type service interface {
	// connect connects a device through a link, and returns once commands can reach it. The callback receives each
	// command, on any goroutine. It is nil for a device that takes no commands.
	connect(ctx context.Context, name string, l *link, command func([]byte)) (device, error)
	// ready waits until n devices have dealt with all commands, and can receive the next one.
	ready(ctx context.Context, n int) error
	// send sends a command to all devices.
	send(ctx context.Context, payload []byte) error
	// idle connects a device that has nothing to report for the time d, but must stay within reach.
	idle(ctx context.Context, l *link, d time.Duration) error
	// close stops the service. The devices must be closed first.
	close()
}

// device is the client side of a transport: one simulated device.
type device interface {
	// report sends a reading, and waits for the acknowledgement if the transport has one.
	report(ctx context.Context, payload []byte) error
	// reconnected waits until a connection that broke has been replaced, if the transport keeps one.
	reconnected(ctx context.Context) error
	close(ctx context.Context)
}

// start starts the server side of a transport. The callback receives each sensor reading that reaches the server
// application, and may be called on any goroutine.
func start(ctx context.Context, t Transport, secure *security, reading func([]byte)) (service, error) {
	ln, err := (&net.ListenConfig{KeepAlive: noProbes}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start a server: %w", err)
	}
	if t.web != 0 {
		return startHTTP(ln, t, secure, reading), nil
	}
	s, err := startMQTT(ln, t, secure, reading)
	if err != nil {
		_ = ln.Close() // the broker may have closed it
		return nil, err
	}
	return s, nil
}

// These names serve both as HTTP paths and as MQTT topics.
const (
	readingsOf = "building-3/%s/temperature"
	commands   = "building-3/commands"
)

const (
	// keepAlive is how often a device and a server exchange something so that an idle connection survives.
	keepAlive = 5 * time.Minute
	// pollEvery is how often a device asks for commands if the server cannot send them.
	pollEvery = time.Minute
	// noProbes turns off TCP's keep alive, with which Go sends a probe after 15 seconds of silence.
	noProbes = -1
	// rest is the minimum real duration of a pause. It lets client and server go idle before the next message.
	rest = 200 * time.Microsecond
	// retryAfter is how long a device waits after a failure.
	retryAfter = 10 * time.Millisecond
)
