package ws

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
)

const request = "GET /mqtt HTTP/1.1\r\nHost: example.org\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
	"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: mqtt\r\nSec-WebSocket-Version: 13\r\n\r\n"

func TestUpgrade(t *testing.T) {
	for _, x := range []struct {
		name     string
		old, new string // replaced in request
		path     string
		status   int
	}{
		{"good", "", "", "/mqtt", 101},
		{
			"lists and case", "Upgrade: websocket\r\nConnection: Upgrade",
			"upgrade: h2c, WebSocket\r\nconnection: keep-alive, UPGRADE", "/mqtt", 101,
		},
		{"several protocols", "Protocol: mqtt", "Protocol: mqttv3.1, mqtt", "/mqtt", 101},
		{
			"protocols on two lines", "Sec-WebSocket-Protocol: mqtt",
			"Sec-WebSocket-Protocol: a\r\nSec-WebSocket-Protocol: mqtt", "/mqtt", 101,
		},
		{"query", "/mqtt ", "/mqtt?x=1 ", "/mqtt", 101},
		{"other path", "", "", "/other", 404},
		{"POST", "GET", "POST", "/mqtt", 405},
		{"HTTP/1.0", "HTTP/1.1", "HTTP/1.0", "/mqtt", 400},
		{"garbage", "HTTP/1.1\r\nHost", "HTTP/1.1\r\n\x00Host", "/mqtt", 400},
		{"no upgrade", "Upgrade: websocket\r\n", "", "/mqtt", 426},
		{"no connection", "Connection: Upgrade\r\n", "", "/mqtt", 426},
		{"version 8", "Version: 13", "Version: 8", "/mqtt", 426},
		{"no version", "Sec-WebSocket-Version: 13\r\n", "", "/mqtt", 426},
		{"no protocol", "Sec-WebSocket-Protocol: mqtt\r\n", "", "/mqtt", 400},
		{"protocol of 3.1", "Protocol: mqtt", "Protocol: mqttv3.1", "/mqtt", 101},
		{"other protocol", "Protocol: mqtt", "Protocol: mqttv9", "/mqtt", 400},
		{"protocol is case-sensitive", "Protocol: mqtt", "Protocol: MQTT", "/mqtt", 400},
		{"no key", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n", "", "/mqtt", 400},
		{"short key", "dGhlIHNhbXBsZSBub25jZQ==", "dGhlIHNhbXBsZQ==", "/mqtt", 400},
		{"two keys", "Sec-WebSocket-Key: ", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Key: ", "/mqtt", 400},
		{"body", "Host:", "Content-Length: 5\r\nHost:", "/mqtt", 400},
		{"chunks", "Host:", "Transfer-Encoding: chunked\r\nHost:", "/mqtt", 400},
		{"two requests to who ends lines by LF", "\r\n\r\n", "\r\n\nGET /other HTTP/1.1\r\n\r\n", "/mqtt", 400},
		{"long head", "Host: ", "Host: " + strings.Repeat("x", MaxHead), "/mqtt", 431},
	} {
		t.Run(x.name, func(t *testing.T) {
			in := []byte(strings.Replace(request, x.old, x.new, 1))
			rest := []byte("frames")
			reply, used, err := Upgrade(append(bytes.Clone(in), rest...), []string{x.path}, nil)
			if x.name != "POST" {
				for n := range min(len(in), MaxHead) {
					if _, used, _ := Upgrade(in[:n], []string{x.path}, nil); used != 0 {
						t.Fatalf("an answer to %d of %d bytes", n, len(in))
					}
				}
			}
			resp, rerr := http.ReadResponse(bufio.NewReader(bytes.NewReader(reply)), nil)
			if rerr != nil {
				t.Fatal(rerr)
			}
			if resp.StatusCode != x.status {
				t.Errorf("status %d, want %d", resp.StatusCode, x.status)
			}
			if x.status == 101 {
				if err != nil || used != len(in) {
					t.Errorf("used %d of %d, %v", used, len(in), err)
				}
				if a := resp.Header.Get("Sec-Websocket-Accept"); a != "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" {
					t.Errorf("accept is %s", a)
				}
				if p := resp.Header.Get("Sec-Websocket-Protocol"); p != "mqtt" && !(p == "mqttv3.1" && x.name == "protocol of 3.1") {
					t.Errorf("protocol is %s", p)
				}
				return
			}
			var e *UpgradeError
			if !errors.As(err, &e) || e.Status != x.status || !strings.Contains(err.Error(), e.Text) {
				t.Errorf("error: %v", err)
			}
			if body, err := io.ReadAll(resp.Body); err != nil || string(body) != e.Text+"\n" {
				t.Errorf("body: %q, %v", body, err)
			}
		})
	}
}

// TestOrigin checks which web origins may connect.
func TestOrigin(t *testing.T) {
	local := []string{Local}
	named := []string{"https://app.example", Local}
	for _, x := range []struct {
		header  string
		origins []string
		good    bool
	}{
		{"", local, true}, // not a browser
		{"Origin: https://evil.example\r\n", nil, true},
		{"Origin: https://evil.example\r\n", []string{"*"}, true},
		{"Origin: https://evil.example\r\n", local, false},
		{"Origin: https://evil.example\r\n", named, false},
		{"Origin: https://APP.example\r\n", named, true},
		{"Origin: http://app.example\r\n", named, false},
		{"Origin: https://app.example:444\r\n", named, false},
		{"Origin: http://localhost:3000\r\n", local, true},
		{"Origin: http://127.0.0.1\r\n", local, true},
		{"Origin: http://[::1]:8080\r\n", local, true},
		{"Origin: http://localhost.evil.example\r\n", local, false},
		{"Origin: http://localhost@evil.example\r\n", local, false},
		{"Origin: null\r\n", local, false},
		{"Origin: https://EXAMPLE.org:444\r\n", []string{Same}, true},
		{"Origin: https://evil.example\r\n", []string{Same}, false},
		{"Origin: https://example.org.evil.example\r\n", []string{Same}, false},
		{"Origin: null\r\n", []string{Same}, false},
		{"Origin: \r\n", local, false},
		{"Origin: http://localhost\r\nOrigin: https://evil.example\r\n", local, false},
	} {
		reply, _, err := Upgrade([]byte(strings.Replace(request, "Host:", x.header+"Host:", 1)), []string{"/mqtt"}, x.origins)
		if (err == nil) != x.good || (!x.good && !bytes.HasPrefix(reply, []byte("HTTP/1.1 403 "))) {
			t.Errorf("%q for %q: %v", x.header, x.origins, err)
		}
	}
}

// TestPaths checks listeners with several paths and with any path.
func TestPaths(t *testing.T) {
	for _, x := range []struct {
		paths []string
		path  string
		good  bool
	}{
		{[]string{"/mqtt", "/"}, "/", true}, {[]string{"/mqtt", "/"}, "/mqtt", true}, {[]string{"/mqtt", "/"}, "/ws", false},
		{[]string{"/*"}, "/", true}, {[]string{"/*"}, "/any/thing", true},
		{[]string{"/a/*"}, "/a/b/c", true}, {[]string{"/a/*"}, "/a/", true}, {[]string{"/a/*"}, "/a", false},
		{[]string{"/a/*"}, "/ab", false},
		{[]string{"/a*"}, "/ab", false},
	} {
		reply, _, err := Upgrade([]byte(strings.Replace(request, "/mqtt ", x.path+" ", 1)), x.paths, nil)
		if (err == nil) != x.good {
			t.Errorf("%v, %s: %v", x.paths, x.path, err)
		}
		if text := string(reply); !x.good && (!strings.Contains(text, `"`+x.path+`"`) || !strings.Contains(text, "access.paths")) {
			t.Errorf("%s: the answer does not say what to do: %s", x.path, text)
		}
	}
}

// TestRefusedOrigin checks that error and response contain the origin and the setting that allows it.
func TestRefusedOrigin(t *testing.T) {
	in := strings.Replace(request, "Host:", "Origin: https://home.example.org\r\nHost:", 1)
	reply, _, err := Upgrade([]byte(in), []string{"/mqtt"}, []string{Local})
	for _, text := range []string{string(reply), err.Error()} {
		if !strings.Contains(text, `"https://home.example.org"`) || !strings.Contains(text, "access.origins") {
			t.Errorf("got %q, want it to name the origin and access.origins", text)
		}
	}
	in = strings.Replace(request, "Host:", "Origin: "+strings.Repeat("\t\x01x", 1000)+"\r\nHost:", 1)
	if reply, _, _ = Upgrade([]byte(in), []string{"/mqtt"}, []string{Local}); len(reply) > 2000 || bytes.Contains(reply, []byte{1}) {
		t.Errorf("got a reply of %d bytes, want at most 2000 and no byte 0x01: %.200q", len(reply), reply)
	}
}

func FuzzUpgrade(f *testing.F) {
	f.Add([]byte(request))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		reply, used, err := Upgrade(b, []string{"/mqtt"}, []string{Local})
		if used > len(b) || ((used == 0) != (reply == nil) && len(b) > 0) || (used == 0 && err != nil && len(b) > 0) {
			t.Fatalf("%q, %d, %v", reply, used, err)
		}
	})
}
