package wire

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
)

var (
	plainHTTP   = Problem{Kind: "http", Text: "the client sent an HTTP request without a WebSocket upgrade", Advice: useMQTT}
	compression = Problem{Kind: "compressed", Limit: true, Text: "the WebSocket uses compression, which cannot be decoded",
		Advice: "disable permessage-deflate in the client or in the server"}
)

// webSocket decodes a WebSocket connection. In each array, index 0 is the client and index 1 is the server.
type webSocket struct {
	asked   bool      // the request names the subprotocol of MQTT
	done    [2]bool   // the request or the response has arrived
	head    [2][]byte // the incomplete request or response; later, a frame header after a gap
	readers [2]ws.Reader
	lost    [2]bool // a gap was in the stream
	found   [2]bool // the position in the stream is the result of a search
	closed  [2]bool
}

func midwayWebSocket() *webSocket {
	return &webSocket{done: [2]bool{true, true}, lost: [2]bool{true, true}}
}

func (w *webSocket) open() bool { return w.done[0] && w.done[1] }

// isRequest reports whether a stream begins like an HTTP request.
func isRequest(b []byte) bool {
	return len(b) >= 3 && slices.Contains([]string{"GET", "HEA", "POS", "PUT", "PAT", "DEL", "OPT", "CON", "PRI"}, string(b[:3]))
}

// SideOf returns the index of the client or of the server.
func SideOf(client bool) int {
	if client {
		return 0
	}
	return 1
}

// feed removes the WebSocket framing from b, the next bytes sent by one side. It returns the message payloads, and the
// number of bytes that it could not decode. Once feed has returned a Problem, w must not be used again.
func (w *webSocket) feed(fromClient bool, b []byte) (messages []byte, skipped int, p *Problem) {
	side := SideOf(fromClient)
	if !w.done[side] {
		from := max(len(w.head[side])-3, 0)
		b = append(w.head[side], b...)
		w.head[side] = nil
		end := bytes.Index(b[from:], []byte("\r\n\r\n"))
		if end < 0 && len(b) <= ws.MaxHead {
			w.head[side] = b
			return nil, 0, nil
		}
		end += from + 4
		if p := w.handshake(fromClient, b[:end]); p != nil {
			return nil, len(b), p
		}
		b = b[end:]
		w.done[side] = true
		w.readers[side].Server = !fromClient
	}
	if w.closed[side] {
		return nil, len(b), nil
	}
	if w.lost[side] {
		b = append(w.head[side], b...)
		w.head[side] = nil
		if isFrameHeader(b) {
			w.head[side] = b
			return nil, 0, nil
		}
		if skipped = findFrame(b, side); skipped < 0 {
			return nil, len(b), nil
		}
		b = b[skipped:]
		w.readers[side] = ws.Reader{Server: !fromClient}
		w.lost[side] = false
		w.found[side] = true
	}
	var pongs []byte
	n, err := w.readers[side].Open(b, &pongs)
	if _, ok := errors.AsType[*ws.CloseError](err); ok {
		w.closed[side] = true
	} else if err != nil && w.found[side] { // the search may have erred
		w.lost[side] = true
		skipped += len(b) - n
	} else if err != nil {
		p = &Problem{Kind: "websocket", Text: "the " + Side(fromClient) + " sent an invalid frame: " + err.Error()}
		skipped += len(b) - n
	}
	return b[:n], skipped, p
}

// handshake checks the request or the response of the upgrade.
func (w *webSocket) handshake(fromClient bool, head []byte) *Problem {
	r := bufio.NewReader(bytes.NewReader(head))
	if fromClient {
		request, err := http.ReadRequest(r)
		if err != nil {
			return &plainHTTP
		}
		if w.asked = strings.Contains(strings.ToLower(request.Header.Get("Sec-Websocket-Protocol")), ws.Protocol); w.asked {
			return nil
		}
		if request.Header.Get("Upgrade") == "" {
			return &plainHTTP
		}
		return &Problem{Kind: "websocket", Text: "the client asks for a WebSocket without the subprotocol mqtt",
			Advice: "set the subprotocol in the client, or use an MQTT library"}
	}
	response, err := http.ReadResponse(r, nil)
	if err != nil {
		return &Problem{Kind: "http", Text: "the server's answer is not valid HTTP", Advice: useMQTT}
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		return &Problem{Kind: "websocket",
			Text:   fmt.Sprintf("the server refuses the WebSocket connection with %q", phrase.Cut(response.Status, 80)),
			Advice: "check the path, often /mqtt, ws:// or wss://, origin, credentials, and that a proxy forwards the Upgrade header"}
	}
	if response.Header.Get("Sec-Websocket-Extensions") != "" { // all that are in use compress
		return &compression
	}
	return nil
}

// gap handles n bytes that are missing from one side's stream. The first result is the number of payload bytes lost: n
// if the gap lies within one frame's payload, and otherwise unknownSize. The second result is the number of buffered
// bytes discarded because of the gap.
func (w *webSocket) gap(fromClient bool, n int) (payload, skipped int) {
	side := SideOf(fromClient)
	if n != unknownSize && w.done[side] && !w.lost[side] && w.readers[side].Skip(n) {
		return n, 0
	}
	skipped = len(w.head[side])
	w.done[side] = true
	w.lost[side] = true
	w.head[side] = nil
	return unknownSize, skipped
}

// unknownSide is the side to pass to findFrame if the sender is unknown and the stream may not be WebSocket at all.
const unknownSide = -1

// findFrame searches b for the start of a binary WebSocket frame sent by the given side. It returns the offset, or -1.
// b comes from the middle of a stream, where frame boundaries are unknown. Each possible frame is therefore judged by
// whether it contains an MQTT packet, and whether more frame headers follow.
func findFrame(b []byte, side int) int {
	const ofHeader, ofSize, needed = 8, 8, 40
	for i := range b {
		if b[i] != ws.Binary {
			continue
		}
		hdr, size := frameHeader(b[i:])
		if hdr == 0 || (side != unknownSide && side != SideOf(b[i+1] >= 0x80)) {
			continue
		}
		sum := ofHeader
		if i == 0 {
			sum += atBoundary
		}
		start := bytes.Clone(b[i:min(i+hdr+min(size, 64), len(b))])
		n, _ := (&ws.Reader{Server: b[i+1] < 0x80}).Open(start, nil)
		if bits, whole, ok := evidence(start[:n], false); ok && whole == size && n > 0 {
			sum += bits + ofSize
		} else if ok && whole < size && bits > 0 {
			sum += bits
		} else if side == unknownSide {
			continue // a SUBSCRIBE looks like a frame
		}
		for next, n := i+hdr+size, 0; n < maxChain && next <= len(b); n++ {
			if hdr, size = frameHeader(b[next:]); hdr == 0 || b[next+1]&0x80 != b[i+1]&0x80 {
				if next == len(b) {
					sum += atBoundary + ofHeader/2
				} else if len(b)-next >= maxFrameHeader {
					sum = 0
				}
				break
			}
			if !bytes.HasPrefix(b[next:], b[i:min(i+maxFrameHeader, len(b))]) { // masked zeros repeat themselves
				sum += ofHeader
			}
			next += hdr + size
		}
		if sum >= needed {
			return i
		}
	}
	return -1
}

const maxFrameHeader = 14

// frameHeader returns the header size and the payload size of the WebSocket frame at the start of b. hdr is 0 if the
// header is incomplete, or is not valid for MQTT over WebSocket. [RFC 6455 5.2]
func frameHeader(b []byte) (hdr, size int) {
	const closing, ping, pong = 0x88, 0x89, 0x8A
	if len(b) < 2 || !slices.Contains([]byte{ws.Binary, ws.Begin, ws.More, ws.End, closing, ping, pong}, b[0]) {
		return 0, 0
	}
	hdr = 2
	size = int(b[1] & 0x7F)
	switch {
	case size == 126 && len(b) >= 4:
		hdr = 4
		size = int(b[2])<<8 | int(b[3])
	case size == 127 && len(b) >= 10 && b[2]|b[3]|b[4]|b[5]|b[6]>>5 == 0:
		hdr = 10
		size = int(b[6])<<24 | int(b[7])<<16 | int(b[8])<<8 | int(b[9])
	case size >= 126 || (size == 0 && b[0] == ws.More): // a run of zero bytes looks like empty continuation frames
		return 0, 0
	}
	if b[1] >= 0x80 {
		hdr += 4 // the mask
	}
	if hdr > len(b) {
		return 0, 0
	}
	return hdr, size
}

// isFrameHeader reports whether b is just the header of a binary frame. Some programs send it in a segment of its own.
func isFrameHeader(b []byte) bool {
	hdr, _ := frameHeader(b)
	return hdr > 0 && hdr == len(b) && b[0] == ws.Binary
}

// isCompressedFrame reports whether b is a binary frame with the compression bit set. [RFC 7692 6]
func isCompressedFrame(b []byte) bool {
	if b[0] != ws.Binary|0x40 {
		return false
	}
	hdr, size := frameHeader(append([]byte{ws.Binary}, b[1:min(len(b), maxFrameHeader)]...))
	return hdr > 0 && hdr+size == len(b)
}
