package interop

import (
	"crypto/tls"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/eclipse/paho.golang/paho"
	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/myelin-mqtt/myelin/test/pki"
)

// TestOpenSSL checks the output of openssl s_client for each listener, and the identity that the broker gives it.
func TestOpenSSL(t *testing.T) {
	eachSecure(t, func(t *testing.T, s *secure) {
		s.ca.Client("anna")
		pki.New(s.dir, "foreign").Client("eve")
		show := func(name string) []string { return []string{"-cert", name + ".crt", "-key", name + ".key"} }
		for _, x := range []struct {
			name, listener string
			args           []string
			want           []string // in what s_client shows
			in             bool     // and whether the broker lets it in
		}{
			{"TLS 1.1", "plain", []string{"-tls1_1", "-cipher", "DEFAULT@SECLEVEL=0"}, []string{"protocol version"}, false},
			{"TLS 1.2", "plain", []string{"-tls1_2"}, []string{"New, TLSv1.2"}, true},
			{"TLS 1.3", "plain", []string{"-tls1_3"}, []string{"New, TLSv1.3"}, true},
			{"no more than 1.2", "1.2", nil, []string{"New, TLSv1.2"}, true},
			{"1.3 where it ends at 1.2", "1.2", []string{"-tls1_3"}, []string{"protocol version"}, false},
			{"1.2 where it begins at 1.3", "1.3", []string{"-tls1_2"}, []string{"protocol version"}, false},
			{"ALPN", "plain", []string{"-alpn", "x-amzn,mqtt"}, []string{"ALPN protocol: mqtt"}, true},
			{"ALPN without mqtt", "plain", []string{"-alpn", "h2"}, []string{"No ALPN negotiated"}, true},
			{
				"by name", "plain", []string{"-servername", "other.example", "-verify_hostname", "other.example"},
				[]string{"subject=CN = other.example", "Verify return code: 0"}, true,
			},
			{"by a name that none has", "plain", []string{"-servername", "x.example"}, []string{"subject=CN = localhost"}, true},
			{"OCSP", "plain", []string{"-status"}, []string{"OCSP Response Status: successful", "Cert Status: good"}, true},
			{"no OCSP", "plain", []string{"-status", "-servername", "other.example"}, []string{"OCSP response: no response sent"}, true},
			{"required, none", "required", nil, nil, false},
			{"required, none, 1.2", "required", []string{"-tls1_2"}, nil, false},
			{"required", "required", show("anna"), []string{isAnna}, true},
			{"required, 1.2", "required", append(show("anna"), "-tls1_2"), []string{isAnna}, true},
			{"required, of another authority", "required", show("eve"), nil, false},
			{"required, revoked", "required", show("revoked"), nil, false},
			{"optional, none", "optional", nil, []string{isNotAnna}, true},
			{"optional", "optional", show("anna"), []string{isAnna}, true},
			{"optional, revoked", "optional", show("revoked"), nil, false},
			{"optional, of another authority", "optional", show("eve"), nil, false},
		} {
			out := s.raw(x.listener, x.args...)
			for _, w := range x.want {
				if !strings.Contains(out, w) {
					t.Errorf("%s: no %q in\n%s", x.name, w, out)
				}
			}
			if strings.Contains(out, welcome) != x.in {
				t.Errorf("%s: let in: %v, want %v:\n%s", x.name, !x.in, x.in, out)
			}
		}
	})
}

// TestOpenSSLResumes checks that a resumed session keeps its client's identity, and that its ticket becomes invalid
// when the clients' authority changes.
func TestOpenSSLResumes(t *testing.T) {
	eachSecure(t, func(t *testing.T, s *secure) {
		s.ca.Client("anna")
		other := pki.New(s.dir, "other")
		for _, version := range []string{"-tls1_2", "-tls1_3"} {
			expect := func(what, out string, want ...string) {
				t.Helper()
				for _, w := range want {
					if !strings.Contains(out, w) {
						t.Errorf("%s, %s: no %q in\n%s", version, what, w, out)
					}
				}
			}
			ticket := []string{version, "-sess_in", "ticket"}
			expect("first", s.raw("optional", version, "-cert", "anna.crt", "-key", "anna.key", "-sess_out", "ticket"), "New, ", isAnna)
			expect("again", s.raw("optional", ticket...), "Reused, ", isAnna)
			s.renew()
			s.reload()
			expect("after a new certificate of the server", s.raw("optional", ticket...), "Reused, ", isAnna)
			s.write("ca.crl", "") // it would be of an authority that is not there
			pki.Join(s.file("ca.crl"), other.Revoke("other.crl", other.Cert.NotAfter))
			pki.Join(s.file("clients.crt"), other.File)
			s.reload()
			expect("after other authorities", s.raw("optional", ticket...), "New, ", isNotAnna)
			if out := s.raw("required", ticket...); strings.Contains(out, welcome) {
				t.Errorf("%s: let in with a ticket and no certificate:\n%s", version, out)
			}
			pki.Join(s.file("ca.crl"), s.ca.Revoke("new.crl", s.ca.Cert.NotAfter))
			pki.Join(s.file("clients.crt"), s.ca.File)
			s.reload()
		}
	})
}

// TestCurl upgrades to WebSocket over TLS.
func TestCurl(t *testing.T) {
	eachSecure(t, func(t *testing.T, s *secure) {
		ask := func(args ...string) string {
			return s.run("", "curl", append([]string{
				"-isSN", "--http1.1", "--cacert", "ca.crt", "-H", "Connection: Upgrade", "-H",
				"Upgrade: websocket", "-H", "Sec-WebSocket-Version: 13",
				"-H", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==", "--max-time", "2",
			}, args...)...)
		}
		url := "https://" + s.listeners["wss"]
		for _, x := range []struct {
			name, want string
			args       []string
		}{
			{
				"upgrade", "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=",
				[]string{"-H", "Sec-WebSocket-Protocol: mqtt", url + "/mqtt"},
			},
			{"another path", "404 Not Found", []string{"-H", "Sec-WebSocket-Protocol: mqtt", url + "/"}},
			{"another protocol", "400 Bad Request", []string{"-H", "Sec-WebSocket-Protocol: chat", url + "/mqtt"}},
			{"an authority that is not trusted", "certificate", []string{"--cacert", "/etc/ssl/certs/ca-certificates.crt", url + "/mqtt"}},
		} {
			if out := ask(x.args...); !strings.Contains(out, x.want) {
				t.Errorf("%s: no %q in\n%s", x.name, x.want, out)
			}
		}
	})
}

// at returns the broker as seen through one listener, by a client with an optional certificate.
func (s *secure) at(listener string, show *pki.Leaf) *broker {
	b := *s.broker
	b.tcp, b.tls = s.listeners[listener], &tls.Config{RootCAs: pki.Pool(s.ca), ServerName: "localhost"}
	if show != nil {
		b.tls.Certificates = []tls.Certificate{show.TLS}
	}
	return &b
}

// TestMosquittoTLS: Mosquitto's tools and both Pahos talk to each other, each with a certificate.
func TestMosquittoTLS(t *testing.T) {
	eachSecure(t, func(t *testing.T, s *secure) {
		anna := s.ca.Client("anna")
		b := s.at("required", anna)
		for _, v := range []string{"tlsv1.2", "tlsv1.3"} {
			args := []string{
				"--cafile", s.ca.File, "--cert", anna.Cert, "--key", anna.Key, "--tls-version", v, "--tls-alpn", "mqtt", "-q", "1",
			}
			sub := subscribe(t, b, append(args, "-t", "user/anna")...)
			publish(t, b, append(args, "-t", "user/anna", "-m", v)...)
			equal(t, v, sub.messages(t, 1), []message{{"user/anna", v, 1, false}})
			p3 := open3(t, "tls://"+b.tcp, func(o *mqtt.ClientOptions) { o.SetTLSConfig(b.tls) })
			p3.pub(t, "user/anna", "from paho 3", 1, false)
			p5 := open5(t, b, nil, nil)
			p5.sub(t, 0, paho.SubscribeOptions{Topic: "user/anna", QoS: 1})
			p5.pub(t, text("user/anna", "from paho 5", 1))
			equal(t, v, sub.messages(t, 2), []message{{"user/anna", "from paho 3", 1, false}, {"user/anna", "from paho 5", 1, false}})
			equal(t, v, plain(p5.in.take(t, 1)), []message{{"user/anna", "from paho 5", 1, false}})
		}
		if c, err := s.at("required", nil).dial(); err == nil {
			if _, err = c.Read(make([]byte, 1)); err == nil {
				t.Error("let in without a certificate")
			}
			_ = c.Close()
		}
	})
}

// TestReloadKeepsConnections checks that reloading certificates does not disturb a hundred clients over TLS and
// WebSocket. An invalid set is refused, logged and counted.
func TestReloadKeepsConnections(t *testing.T) {
	eachSecure(t, func(t *testing.T, s *secure) {
		trust := func(o *mqtt.ClientOptions) {
			o.SetTLSConfig(&tls.Config{RootCAs: pki.Pool(s.ca), ServerName: "localhost"})
		}
		all := make([]*client3, 100)
		var wg sync.WaitGroup
		for i := range all {
			wg.Go(func() {
				url := "tls://" + s.listeners["plain"]
				if i%2 == 0 {
					url = "wss://" + s.listeners["wss"] + "/mqtt"
				}
				all[i] = open3(t, url, trust)
				all[i].sub(t, "open/all", 1)
			})
		}
		wg.Wait()
		if t.Failed() {
			t.FailNow()
		}
		heard := func(payload string) {
			t.Helper()
			all[0].pub(t, "open/all", payload, 1, false)
			for _, c := range all {
				equal(t, payload, c.in.take(t, 1), []message{{"open/all", payload, 1, false}})
			}
		}
		figure := func(want string) {
			t.Helper()
			sub := subscribe(t, s.at("plain", nil), "--cafile", s.ca.File, "-t", "$SYS/broker/tls/faults")
			for sub.messages(t, 1)[0].payload != want {
			}
			sub.end(syscall.SIGTERM)
		}
		serial := func() string {
			t.Helper()
			c, err := s.at("plain", nil).dial()
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			return c.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
		}
		heard("before")
		figure("0")
		next := s.renew()
		s.reload()
		heard("after new certificates")
		if got := serial(); got != next.X509.SerialNumber.String() {
			t.Errorf("new clients see the certificate %s, not %v", got, next.X509.SerialNumber)
		}
		s.write("localhost.crt", "-----BEGIN CERTIFICATE-----\nhalf a f")
		if err := s.cmd.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		s.logs(`msg="configuration not reloaded"`, 1)
		heard("after a broken set")
		if got := serial(); got != next.X509.SerialNumber.String() {
			t.Errorf("after a broken set new clients see the certificate %s, not %v", got, next.X509.SerialNumber)
		}
		s.renew()
		s.reload()
		figure("0")
		heard("after a whole one")
	})
}
