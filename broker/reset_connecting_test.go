package broker

import (
	"crypto/tls"
	"net"
	"runtime"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// A sensor sends its readings without waiting for the CONNACK, and closes the connection. With TLS 1.3 it leaves a
// session ticket unread, so its system resets the connection.
func TestResetBeforeConnackHandlesWhatHasArrived(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems discard the input of a socket at a reset")
	}
	t.Parallel()
	ca := pki.New(t.TempDir(), "ca")
	server := &tls.Config{Certificates: []tls.Certificate{ca.Server("127.0.0.1").TLS}}
	const readings = 3
	connect := sensorWithWill()
	connect.Version = packet.V5
	all := append([]packet.Packet{&connect}, readingsAndDisconnect(readings)...)

	play := func(t *testing.T, io string, secure bool, firstWrite int) {
		asked := make(chan struct{})
		answer := make(chan struct{})
		r := start(t, Options{IO: io, SysInterval: -1, Authenticator: authFunc(func(q *AuthRequest) AuthAnswer {
			if q.Client.ID == "sensor" {
				close(asked)
				<-answer
			}
			return AuthAnswer{}
		})})
		recorder := r.subscriber("recorder", "#", 1, 0)
		if secure {
			url, err := r.Listen(Listener{URL: "tls://127.0.0.1:0", TLS: server})
			if err != nil {
				t.Fatal(err)
			}
			r.addr = strings.TrimPrefix(url, "tls://")
		}
		sensor := r.dial(packet.V5)
		socket := sensor.c.(*net.TCPConn)
		if secure {
			sensor.c = tls.Client(socket, &tls.Config{RootCAs: pki.Pool(ca), ServerName: "127.0.0.1"})
		}
		sensor.send(all[:firstWrite]...)
		wait.Receive(t, "the authentication", asked)
		sensor.send(all[firstWrite:]...)
		if err := socket.SetLinger(0); err != nil {
			t.Fatal(err)
		}
		socket.Close()
		for range 10 { // these round trips let the broker see the reset first
			recorder.quiet()
		}
		close(answer)
		recorder.takeNumbered(0, readings)
		wait.Until(t, "the sensor is gone", func() bool { return r.registry.connected("sensor") == nil })
		recorder.quiet() // there is no will
	}
	each(t, func(t *testing.T, io string) {
		t.Run("one write", func(t *testing.T) { play(t, io, false, len(all)) })
		t.Run("two writes", func(t *testing.T) { play(t, io, false, 1) })
		t.Run("one write with TLS", func(t *testing.T) { play(t, io, true, len(all)) })
		t.Run("two writes with TLS", func(t *testing.T) { play(t, io, true, 1) })
	})
}
