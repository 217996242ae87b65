package dial

import (
	"crypto/tls"
	"net"
	"net/http/httptest"
	"testing"
)

// Package uplink finds the send queue in this way.
func TestEachLayerLeadsToTheSocket(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	target, err := Parse("tls://" + server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	secure, err := target.Dial(t.Context(), Options{TLS: &tls.Config{InsecureSkipVerify: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer secure.Close()
	for c := net.Conn(&wsConn{Conn: secure}); ; {
		switch layer := c.(type) {
		case *net.TCPConn:
			return
		case interface{ NetConn() net.Conn }:
			c = layer.NetConn()
		default:
			t.Fatalf("%T hides the socket", c)
		}
	}
}
