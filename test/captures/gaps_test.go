package captures

import (
	"bytes"
	"crypto/tls"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/recorder"
)

// blame matches what a summary says against a client or a server, besides its problems.
var blame = regexp.MustCompile(`without an answer|keep alive is|malformed|before any data|sent again`)

// dropEach drops each frame of a healthy capture in turn, or a sample of them, and passes on the text of the rest.
func dropEach(t *testing.T, frames []recorder.Frame, keys *decrypt.Keys, check func(text string)) {
	t.Helper()
	for i := 0; i < len(frames); i += len(frames) / need.Sample(len(frames)) {
		text, kinds := explain(slices.Delete(slices.Clone(frames), i, i+1), keys)
		if strings.Contains(text, "it is close_notify") {
			kinds = strings.Replace(kinds, "tls-alert", "", 1)
		}
		if strings.Trim(strings.ReplaceAll(kinds, "encrypted", ""), " ") != "" || blame.MatchString(text) {
			t.Fatalf("without frame %d, the problems are %q in\n%s", i, kinds, text)
		}
		check(text)
	}
}

// TestDroppedFrame: whichever frame the capture lacks, a healthy connection has no fault.
func TestDroppedFrame(t *testing.T) {
	authority := pki.New(t.TempDir(), "authority")
	identity := &tls.Config{Certificates: []tls.Certificate{authority.Server("localhost", "127.0.0.1").TLS}}
	for _, x := range []struct {
		scheme, path string
		version      uint16
	}{
		{"tcp", "", 0}, {"ws", "/mqtt", 0}, {"tls", "", tls.VersionTLS12}, {"tls", "", tls.VersionTLS13},
		{"wss", "/mqtt", tls.VersionTLS12}, {"wss", "/mqtt", tls.VersionTLS13},
	} {
		t.Run(x.scheme, func(t *testing.T) {
			var (
				keylog bytes.Buffer
				keys   decrypt.Keys
				config *tls.Config
			)
			listener := broker.Listener{URL: x.scheme + "://127.0.0.1:0" + x.path}
			if x.version != 0 {
				listener.TLS, config = identity, &tls.Config{KeyLogWriter: &keylog, RootCAs: pki.Pool(authority), MaxVersion: x.version}
			}
			r := recorder.Start(t, inprocess.Serve(t, listener))
			conn, err := dialed(t, x.scheme+"://"+r.Addr+x.path, config)
			if err == nil {
				_, err = recorder.Exercise(conn, packet.V311)
			}
			if err != nil {
				t.Fatal(err)
			}
			r.Await(t, 1)
			frames := r.Frames(recorder.Options{Port: 8883})
			dropEach(t, frames, nil, func(string) {})
			if keys.Add(keylog.Bytes()) > 0 {
				dropEach(t, frames, &keys, func(text string) {
					if strings.Contains(text, "SUBACK") && !strings.Contains(text, "SUBSCRIBE") {
						t.Fatalf("the decryption does not go on after the gap in\n%s", text)
					}
				})
			}
		})
	}
}

// TestTimesAfterGap: whichever frame the capture lacks, the other packets keep their times and their order.
func TestTimesAfterGap(t *testing.T) {
	var v recorder.Invented
	c := connected(&v, device, "dev")
	for range 3 {
		c.Send(server, publish("home/door", nil, 1)).Send(client, packet.AppendAck(nil, packet.PUBACK, packet.V311, 7, 0))
		v.Wait(9 * time.Second)
		c.Send(client, []byte{0xC0, 0}).Send(server, []byte{0xD0, 0})
		v.Wait(9 * time.Second)
	}
	c.Send(client, publish("home/door", nil, 0)).Close(client)
	line := regexp.MustCompile(`(?m)^(\S+) +\S+ (?:->|<-) \S+ +(\w+)`)
	whole, _ := explain(v.Frames, nil)
	dropEach(t, v.Frames, nil, func(text string) {
		want := line.FindAllStringSubmatch(whole, -1)
		got := line.FindAllStringSubmatch(text, -1)
		same := func(a, b []string) bool { return slices.Equal(a[1:], b[1:]) }
		want = slices.DeleteFunc(want, func(w []string) bool {
			return !slices.ContainsFunc(got, func(g []string) bool { return same(g, w) })
		})
		if len(got) < 14 || !slices.EqualFunc(got, want, same) {
			t.Fatalf("got\n%s\nwant all but one packet of\n%s", text, whole)
		}
	})

	// A gap excuses nothing that comes after it.
	v = recorder.Invented{}
	c = connected(&v, device, "dev").Lose(client, 2).Send(server, []byte{0xD0, 0}).Send(client, []byte{0xC0, 0})
	c.Send(server, publish("home/door", nil, 1))
	v.Wait(time.Minute)
	c.Close(server)
	if text, _ := explain(v.Frames, nil); len(blame.FindAllString(text, -1)) != 3 {
		t.Errorf("want two missing answers and a silence in\n%s", text)
	}
}
