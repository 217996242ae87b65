package serve

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/test/need"
)

// TestDevicesSurviveTheMoveToACluster lets a single broker join a cluster whose nodes have created an authority
// already. Its device must get into every node with the settings that it has.
func TestDevicesSurviveTheMoveToACluster(t *testing.T) {
	need.Long(t)
	s := newSite(t, 3)
	defer s.stop()
	s.passwd(password("filed"))
	for _, n := range s.nodes {
		n.flags = append(n.flags, config.Flag{Name: "identity-enabled", Value: "true"}, config.Flag{Name: "tls-authority", Value: "true"},
			config.Flag{Name: "tls-authority-key", Value: "ecdsa"}, config.Flag{Name: "listen", Value: "tls://127.0.0.1:0"})
	}
	alone, join := s.withSingle()
	alone.start()
	defer alone.stop()
	var lamp struct{ Password, CA string }
	add := operation("user-add")
	if err := api.Local(alone.dataOf(0)).Call(s.ctx, add, values{"user": "lamp"}, &lamp); err != nil {
		t.Fatal(err)
	}
	alone.stop()

	s.start() // without the broker's data, so that the cluster's keys are certainly first
	s.await("certificate issued", s.nodes[0])
	join()

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(lamp.CA))
	o := client.Options{Username: "lamp", Password: []byte(lamp.Password), NoReconnect: true, TLS: &tls.Config{RootCAs: roots}}
	for i, n := range s.nodes {
		url := n.log.await(t, `msg=listening url=(tls://[0-9.:]+)`)
		for begun := time.Now(); ; time.Sleep(20 * time.Millisecond) {
			if c, err := dialPatiently(s.ctx, url, o); err == nil {
				c.Close()
				break
			} else if time.Since(begun) > time.Minute {
				t.Fatalf("node %d: %v\n%s", i, err, n.log)
			}
		}
	}
}
