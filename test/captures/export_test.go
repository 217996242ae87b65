package captures

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/internal/wire/inspect"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/recorder"
)

// TestExportAll: a real conversation with all types of packets is the same after it was written and read.
func TestExportAll(t *testing.T) {
	r := recorder.Start(t, inprocess.Serve(t, broker.Listener{URL: "tcp://127.0.0.1:0"}))
	conn, err := net.Dial("tcp", r.Addr)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := recorder.Exercise(conn, packet.V5); err != nil {
		t.Fatal(err)
	}
	r.Await(t, 1)
	var file, lines bytes.Buffer
	e, err := inspect.NewExporter(&file)
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	printer := inspect.JSON{To: &lines, Fields: true}
	d := wire.NewDecoder(wire.Options{Ports: wire.DefaultPorts(), Packet: func(x *wire.Packet) {
		want = append(want, inspect.Summary(x))
		e.Observe(x)
		if err := e.Packet(x); err != nil {
			t.Error(err)
		}
		if err := printer.Packet(x); err != nil {
			t.Error(err)
		}
	}, End: func(c *wire.Conversation) { _ = e.End(c) }})
	for _, f := range r.Frames(recorder.Options{Segment: 100}) {
		d.Frame(capture.Record{Time: f.Time, Link: capture.Raw, Data: f.Data, Size: len(f.Data)})
	}
	d.Close()
	if got := summaries(t, file.Bytes()); !slices.Equal(got, want) || len(want) < 20 {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	for line := range bytes.Lines(lines.Bytes()) {
		var o struct{ Type, Summary string }
		if err := json.Unmarshal(line, &o); err != nil || !strings.HasPrefix(o.Summary, o.Type) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// summaries returns a line for each packet in a capture file.
func summaries(t *testing.T, file []byte) (lines []string) {
	t.Helper()
	d := wire.NewDecoder(wire.Options{
		Ports:  wire.DefaultPorts(),
		Packet: func(x *wire.Packet) { lines = append(lines, inspect.Summary(x)) },
		Note:   func(_ *wire.Conversation, _ time.Time, text string) { t.Errorf("got the note %q, want none", text) },
	})
	r, err := capture.NewReader(bytes.NewReader(file))
	for err == nil {
		var record capture.Record
		if record, err = r.Next(); err == nil {
			d.Frame(record)
		}
	}
	if err != io.EOF {
		t.Fatal(err)
	}
	d.Close()
	return lines
}
