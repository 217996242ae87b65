package ws

import (
	"bufio"
	"bytes"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// MaxHead is the maximum size of an upgrade request in bytes.
const MaxHead = 8 << 10

// Protocol is the WebSocket subprotocol of MQTT.
const Protocol = "mqtt"

// Protocol31 is the subprotocol of clients that use MQTT 3.1.
const Protocol31 = "mqttv3.1"

// Upgrade reads an upgrade request from the start of b and returns the response. used is 0 while the request is
// incomplete. paths are the accepted paths, see serves; origins are the accepted web origins, see allowsOrigin. After
// an error, the connection must be closed when reply is sent.
func Upgrade(b []byte, paths, origins []string) (reply []byte, used int, err error) {
	head := b[:min(len(b), MaxHead)]
	i := bytes.Index(head, []byte("\r\n\r\n"))
	if i < 0 {
		if len(b) < MaxHead && plausible(b) {
			return nil, 0, nil
		}
		fault := &UpgradeError{Status: http.StatusBadRequest, Text: "not an HTTP request; this port needs WebSocket"}
		if len(b) >= MaxHead {
			fault = &UpgradeError{Status: http.StatusRequestHeaderFieldsTooLarge, Text: "request head is too long"}
		}
		return fault.Response(), len(b), fault
	}
	used = i + 4
	key, protocol, fault := check(head[:used], paths, origins)
	if fault != nil {
		return fault.Response(), used, fault
	}
	reply = append(reply, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: "...)
	reply = append(reply, Accept(key)...)
	// [MQTT-6.0.0-4] mqtt is selected if the client offers it
	reply = append(reply, "\r\nSec-WebSocket-Protocol: "+protocol+"\r\n\r\n"...)
	return reply, used, nil
}

// ForwardedFor returns the client's address from the X-Forwarded-For header of a proxied request. Each proxy appends
// the address of its peer, so the client is the last entry that is not a proxy. Earlier entries are ignored, because
// the client may have forged them.
func ForwardedFor(request []byte, isProxy func(netip.Addr) bool) (from netip.Addr, fault *UpgradeError) {
	r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(request)))
	if err != nil || r.Header["X-Forwarded-For"] == nil {
		return from, &UpgradeError{http.StatusBadRequest, "a proxy in access.http_proxies must send X-Forwarded-For"}
	}
	for _, text := range slices.Backward(strings.Split(strings.Join(r.Header["X-Forwarded-For"], ","), ",")) {
		text = strings.Trim(text, " \t")
		if withPort, err := netip.ParseAddrPort(text); err == nil {
			from = withPort.Addr()
		} else if from, err = netip.ParseAddr(text); err != nil {
			return from, &UpgradeError{http.StatusBadRequest, quote(text) + " in X-Forwarded-For is not an IP address"}
		}
		if !isProxy(from) {
			break
		}
	}
	return from, nil
}

// UpgradeError is the reason for rejecting an upgrade. Status is the HTTP status of the response.
type UpgradeError struct {
	Status int
	Text   string
}

// Error implements error.
func (e *UpgradeError) Error() string {
	return fmt.Sprintf("websocket upgrade: %s (%d)", e.Text, e.Status)
}

// plausible reports whether b can be the start of a GET request, so that clients of other protocols are rejected at
// once.
func plausible(b []byte) bool {
	const get = "GET "
	n := min(len(b), len(get))
	return string(b[:n]) == get[:n]
}

// check checks a complete request and returns its key and the subprotocol to select.
func check(head []byte, paths, origins []string) (key, protocol string, fault *UpgradeError) {
	bad := func(status int, text string) (string, string, *UpgradeError) {
		return "", "", &UpgradeError{Status: status, Text: text}
	}
	text := bufio.NewReaderSize(bytes.NewReader(head), MaxHead)
	r, err := http.ReadRequest(text)
	switch {
	case err != nil || text.Buffered() > 0: // an empty line ended by LF alone, so a proxy may have seen two requests
		return bad(http.StatusBadRequest, "malformed request")
	case r.Method != http.MethodGet:
		return bad(http.StatusMethodNotAllowed, "method is not GET")
	case !r.ProtoAtLeast(1, 1):
		return bad(http.StatusBadRequest, "HTTP version is below 1.1")
	case !serves(paths, r.URL.EscapedPath()):
		return bad(http.StatusNotFound, "path "+quote(r.URL.EscapedPath())+" is not served; access.paths can add it")
	case !allowsOrigin(r.Header["Origin"], r.Host, origins):
		origin := quote(strings.Join(r.Header["Origin"], ", "))
		return bad(http.StatusForbidden, "pages of the origin "+origin+" may not connect; access.origins can allow it")
	case r.ContentLength != 0 || len(r.TransferEncoding) > 0:
		return bad(http.StatusBadRequest, "request has a body")
	case !has(r.Header, "Connection", "upgrade", true) || !has(r.Header, "Upgrade", "websocket", true):
		return bad(http.StatusUpgradeRequired, "not a WebSocket upgrade")
	case r.Header.Get("Sec-Websocket-Version") != "13":
		return bad(http.StatusUpgradeRequired, "WebSocket version is not 13")
	}
	switch {
	case has(r.Header, "Sec-Websocket-Protocol", Protocol, false):
		protocol = Protocol
	case has(r.Header, "Sec-Websocket-Protocol", Protocol31, false):
		protocol = Protocol31
	default: // [MQTT-6.0.0-3]
		return bad(http.StatusBadRequest, "subprotocol mqtt is not offered")
	}
	keys := r.Header["Sec-Websocket-Key"]
	if len(keys) != 1 {
		return bad(http.StatusBadRequest, "request needs exactly one key")
	}
	if raw, err := base64.StdEncoding.DecodeString(keys[0]); err != nil || len(raw) != 16 {
		return bad(http.StatusBadRequest, "key is not 16 bytes in base64")
	}
	return keys[0], protocol, nil
}

// serves reports whether path is one of paths. A path that ends with /* includes all paths below it.
func serves(paths []string, path string) bool {
	return slices.ContainsFunc(paths, func(p string) bool {
		all, ok := strings.CutSuffix(p, "*")
		return p == path || (ok && strings.HasSuffix(all, "/") && strings.HasPrefix(path, all))
	})
}

// quote quotes client input for logs and responses, and truncates it.
func quote(s string) string { return strconv.Quote(phrase.Shorten(s, 200)) }

// Special entries in a list of origins. Local allows pages from this machine, and Same allows pages from the requested
// host.
const (
	Local = "local"
	Same  = "same"
)

// allowsOrigin reports whether the page that opens the connection belongs to one of the origins. Clients other than
// browsers send no origin and are always accepted. [RFC 6455 10.2]
func allowsOrigin(sent []string, host string, origins []string) bool {
	if len(sent) == 0 || len(origins) == 0 {
		return true
	}
	return len(sent) == 1 && slices.ContainsFunc(origins, func(o string) bool {
		if o == "*" || strings.EqualFold(o, sent[0]) {
			return true
		}
		return (o == Local && isLocal(sent[0])) || (o == Same && sameHost(sent[0], host))
	})
}

// sameHost reports whether an origin belongs to a host. The port is ignored, because web server and broker use
// different ones.
func sameHost(origin, host string) bool {
	u, err := url.Parse(origin)
	h := url.URL{Host: host}
	return err == nil && u.Hostname() != "" && strings.EqualFold(u.Hostname(), h.Hostname())
}

// isLocal reports whether an origin belongs to this machine. Other names are not resolved, because DNS can be
// manipulated.
func isLocal(origin string) bool {
	u, err := url.Parse(origin)
	if err != nil {
		return false
	}
	a, err := netip.ParseAddr(u.Hostname())
	return strings.EqualFold(u.Hostname(), "localhost") || (err == nil && a.IsLoopback())
}

// has reports whether the comma-separated header name contains token. If fold is true, case is ignored.
func has(h http.Header, name, token string, fold bool) bool {
	for _, v := range h.Values(name) {
		for t := range strings.SplitSeq(v, ",") {
			if t = strings.Trim(t, " \t"); t == token || (fold && strings.EqualFold(t, token)) {
				return true
			}
		}
	}
	return false
}

// Accept returns the Sec-WebSocket-Accept value for a Sec-WebSocket-Key. [RFC 6455 4.2.2]
func Accept(key string) string {
	sum := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Response returns the HTTP response for the error.
func (e *UpgradeError) Response() []byte {
	b := fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\n",
		e.Status, http.StatusText(e.Status), len(e.Text)+1)
	switch e.Status {
	case http.StatusUpgradeRequired:
		b = append(b, "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"...)
	case http.StatusMethodNotAllowed:
		b = append(b, "Allow: GET\r\n"...)
	}
	return append(b, "\r\n"+e.Text+"\n"...)
}
