package packet

import (
	"bytes"
	"errors"
	"testing"
)

// padded returns a packet whose Remaining Length has extra bytes.
func padded(b []byte, hdr, more int) []byte {
	out := bytes.Clone(b[:hdr])
	out[hdr-1] |= 0x80
	for range more - 1 {
		out = append(out, 0x80)
	}
	return append(append(out, 0), b[hdr:]...)
}

// TestFrameLenient checks that a length with extra bytes is read like the shortest form, however the bytes are split
// into reads.
func TestFrameLenient(t *testing.T) {
	all, _ := goldens(t)
	tried := 0
	for _, g := range all {
		n, hdr, err := Frame(g.b, 0)
		if err != nil || n == 0 || g.v >= V5 {
			continue
		}
		if level, _ := connectLevel(g.b[hdr:]); FrameType(g.b) == CONNECT && level >= V5 {
			continue // not 3.x
		}
		for more := 1; hdr+more <= 5; more++ {
			tried++
			b := []byte(nil)
			whole := padded(g.b, hdr, more)
			for i, x := range whole {
				b = append(b, x)
				skip, gn, ghdr, err := FrameLenient(b, 0)
				b = b[skip:]
				switch last := i == len(whole)-1; {
				case err != nil:
					t.Fatalf("line %d, %d more: %v after %d bytes", g.line+1, more, err, i+1)
				case !last && gn != 0, last && (gn != n || ghdr != hdr || !bytes.Equal(b, g.b)):
					t.Fatalf("line %d, %d more: after %d of %d bytes: %d, %d, % x", g.line+1, more, i+1, len(whole), gn, ghdr, b)
				}
			}
		}
	}
	if tried < 100 {
		t.Errorf("only %d packets were tried", tried)
	}
}

// TestFrameLenientVersion5: a CONNECT of MQTT 5 has to use the shortest form. [MQTT-1.5.5-1]
func TestFrameLenientVersion5(t *testing.T) {
	for v, want := range map[Version]error{V31: nil, V311: nil, V5: errMinimal} {
		b := (&Connect{Version: v, ClientID: "a"}).Append(nil, v)
		_, hdr, _ := Frame(b, 0)
		if _, n, _, err := FrameLenient(padded(b, hdr, 2), 0); !errors.Is(err, want) || (n == 0) != (want != nil) {
			t.Errorf("%v: %d, %v; want %v", v, n, err, want)
		}
	}
}

// FuzzPublishHead checks that the head has the topic and identifier of the whole packet, and no payload.
func FuzzPublishHead(f *testing.F) {
	seed(f, PUBLISH)
	f.Fuzz(func(t *testing.T, b []byte, _ uint8) {
		n, hdr, err := Frame(b, 0)
		if err != nil || n == 0 || FrameType(b) != PUBLISH {
			return
		}
		var whole, head Publish
		err = whole.Parse(b[:n], hdr, V311)
		h, at, herr := PublishHead(b[:n])
		if err == nil && (herr != nil || h == nil) {
			t.Fatalf("%x: no head: %v", b[:n], herr)
		}
		if h == nil {
			return
		}
		hn, hhdr, ferr := Frame(h, 0)
		if ferr != nil || hn != len(h) || at > n {
			t.Fatalf("%x: %d, %v", h, hn, ferr)
		}
		if got := head.Parse(h, hhdr, V311); (got == nil) != (err == nil) {
			t.Fatalf("%x: %v; whole: %v", h, got, err)
		} else if err == nil && (string(head.Topic()) != string(whole.Topic()) || head.ID != whole.ID ||
			len(head.Payload()) != 0 || len(whole.Payload()) != n-at) {
			t.Fatalf("%x is the head of %x", h, b[:n])
		}
	})
}

// FuzzFrameLenient checks that FrameLenient agrees with Frame if that returns no error, and that Frame accepts its
// result.
func FuzzFrameLenient(f *testing.F) {
	seed(f, 0)
	f.Add([]byte{0xC0, 0x80, 0x80, 0}, uint8(0))
	f.Add([]byte{0x10, 0x80, 0x80, 0x80, 0}, uint8(0))
	f.Fuzz(func(t *testing.T, b []byte, limit uint8) {
		n, hdr, err := Frame(b, int(limit))
		skip, ln, lhdr, lerr := FrameLenient(b, int(limit))
		if err != errMinimal && (skip != 0 || ln != n || lhdr != hdr || lerr != err) {
			t.Fatalf("%d, %d, %d, %v; Frame: %d, %d, %v", skip, ln, lhdr, lerr, n, hdr, err)
		}
		if skip > 3 || skip > len(b) {
			t.Fatalf("skips %d of %d bytes", skip, len(b))
		}
		if gn, ghdr, gerr := Frame(b[skip:], int(limit)); lerr == nil && gerr != errMinimal && (gn != ln || ghdr != lhdr || gerr != nil) {
			t.Fatalf("%d, %d; then Frame: %d, %d, %v", ln, lhdr, gn, ghdr, gerr)
		}
	})
}
