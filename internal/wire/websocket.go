package wire

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
)

// errNoMQTT means that an HTTP connection is not upgraded to MQTT over WebSocket.
var errNoMQTT = errors.New("not MQTT")

// webSocket decodes a WebSocket connection.
type webSocket struct {
	request, response bool      // they have arrived
	head              [2][]byte // the incomplete request or response; later, a frame header after a gap
	readers           [2]ws.Reader
	lost              [2]bool // a gap was in the stream
	closed            [2]bool
}

func midwayWebSocket() *webSocket {
	w := &webSocket{request: true, response: true, lost: [2]bool{true, true}}
	w.readers[1].Server = true
	return w
}

func (w *webSocket) open() bool { return w.request && w.response }

// isRequest reports whether a stream begins with an HTTP request that may be an upgrade.
func isRequest(b []byte) bool { return bytes.HasPrefix(b, []byte("GET ")) }

// feed returns the payload of the messages in the next bytes of one side.
func (w *webSocket) feed(fromClient bool, b []byte) ([]byte, error) {
	side := 1
	if fromClient {
		side = 0
	}
	if done := [...]bool{w.request, w.response}[side]; !done {
		w.head[side] = append(w.head[side], b...)
		end := bytes.Index(w.head[side], []byte("\r\n\r\n"))
		if end < 0 {
			if len(w.head[side]) > ws.MaxHead {
				return nil, errNoMQTT
			}
			return nil, nil
		}
		head := w.head[side]
		w.head[side] = nil
		b = head[end+4:]
		if err := w.handshake(fromClient, head[:end+4]); err != nil {
			return nil, err
		}
	}
	switch {
	case len(b) == 0 || w.closed[side]:
		return nil, nil
	case w.lost[side]:
		b, w.head[side] = append(w.head[side], b...), nil
		if isFrameHeader(b) {
			w.head[side] = b
		}
		if !isFrame(fromClient, b) {
			return nil, nil
		}
		w.lost[side] = false
	}
	var pongs []byte
	n, err := w.readers[side].Open(b, &pongs)
	if _, ok := errors.AsType[*ws.CloseError](err); ok {
		w.closed[side], err = true, nil
	}
	return b[:n], err
}

// handshake checks the request or the response of the upgrade.
func (w *webSocket) handshake(fromClient bool, head []byte) error {
	r := bufio.NewReader(bytes.NewReader(head))
	if fromClient {
		request, err := http.ReadRequest(r)
		if err != nil || !strings.Contains(strings.ToLower(request.Header.Get("Sec-Websocket-Protocol")), ws.Protocol) {
			return errNoMQTT
		}
		w.request = true
		return nil
	}
	response, err := http.ReadResponse(r, nil)
	if err != nil {
		return errNoMQTT
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		return fmt.Errorf("the server refuses the WebSocket connection with %q", response.Status)
	}
	if x := response.Header.Get("Sec-Websocket-Extensions"); x != "" {
		name, _, _ := strings.Cut(x, ";")
		return fmt.Errorf("the WebSocket uses the extension %q, which is not supported", strings.TrimSpace(name))
	}
	w.response = true
	w.readers[1].Server = true
	return nil
}

// gap reports that bytes of one side are missing.
func (w *webSocket) gap(fromClient bool) {
	side := 1
	if fromClient {
		side = 0
	}
	w.readers[side] = ws.Reader{Server: !fromClient}
	if w.lost[side] = true; w.open() {
		w.head[side] = nil
	}
}

// isFrame reports whether b begins with a frame that has MQTT packets.
func isFrame(fromClient bool, b []byte) bool {
	r := ws.Reader{Server: !fromClient}
	var pongs []byte
	messages := bytes.Clone(b)
	n, err := r.Open(messages, &pongs)
	return err == nil && plausible(messages[:n])
}

// isFrameHeader reports whether b is just the header of a binary frame. Some programs send it in a segment of its own.
func isFrameHeader(b []byte) bool {
	if len(b) < 2 || b[0] != 0x82 {
		return false
	}
	size := 2
	switch b[1] & 0x7F {
	case 126:
		size += 2
	case 127:
		size += 8
	}
	if b[1]&0x80 != 0 {
		size += 4 // the mask
	}
	return len(b) == size
}
