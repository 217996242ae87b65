package disk

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// LineError is returned for a line of a dump that cannot be restored.
type LineError struct {
	Line int
	Err  error
}

// Error implements error.
func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *LineError) Unwrap() error { return e.Err }

// eachLine decodes each line of a dump, and calls f with a pointer to the result, such as a *SessionLine. It accepts a
// byte-order mark, empty lines and Windows line endings. It also accepts UTF-16 if the dump begins with a byte-order
// mark.
func eachLine(dump io.Reader, f func(line any) error) error {
	next := readable.CheckedLines(transform.NewReader(dump, unicode.BOMOverride(transform.Nop)), math.MaxInt, new(longLine).check)
	for n := 1; ; n++ {
		text, err := next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, errLongLine):
			return &LineError{n, err}
		case err != nil:
			return fmt.Errorf("read the dump: %w", err)
		}
		if text = bytes.TrimSpace(text); len(text) == 0 {
			continue
		}
		line, err := parseLine(text)
		if err == nil {
			err = f(line)
		}
		if err != nil {
			return &LineError{n, err}
		}
	}
}

// Errors for a dump that lacks lines.
var (
	errEmptyDump = fault.New("the dump is empty", "look at the error of `myelin store dump`, or use a backup")
	errCutDump   = fault.New("the dump was cut: its last line is missing",
		`make it again; to restore the part that it has, remove its line {"type":"begin"}`)
)

// eachLineOfWhole calls f for each line of a dump except the FrameLines. It returns an error if the dump is empty or
// was truncated between two lines. Truncation is detected by the FrameLines, which older dumps and partial dumps lack.
func eachLineOfWhole(dump io.Reader, f func(line any) error) error {
	empty := true
	unended := 0
	err := eachLine(dump, func(line any) error {
		empty = false
		switch frame, ok := line.(*FrameLine); {
		case !ok:
			return f(line)
		case frame.Type == "begin":
			unended++
		default:
			unended--
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case empty:
		return errEmptyDump
	case unended > 0:
		return errCutDump
	}
	return nil
}

func parseLine(text []byte) (line any, err error) {
	switch {
	case bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New("it is not UTF-8 text; save the dump as UTF-8")
	case !utf8.Valid(text):
		return nil, errors.New("it has characters that are not UTF-8; a program has saved the dump in another encoding")
	case text[0] != '{':
		return nil, errors.New("it is not a JSON object; a dump is what `myelin store dump` writes")
	}
	var kind struct {
		Type string `json:"type"`
	}
	if err := json.Unmarshal(text, &kind); err != nil {
		return nil, badJSON(err)
	}
	switch kind.Type {
	case "session":
		line = new(SessionLine)
	case "queued":
		line = new(QueuedLine)
	case "retained":
		line = new(RetainedLine)
	case "tracked":
		line = new(TrackedLine)
	case "outcome":
		line = new(OutcomeLine)
	case "catalog":
		line = new(CatalogLine)
	case "fault":
		line = new(FaultLine)
	case "begin", "end":
		line = new(FrameLine)
	default:
		return nil, fmt.Errorf("type %q is not known: a newer version of myelin may know it", kind.Type)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(line); err != nil {
		return nil, badJSON(err)
	}
	return line, nil
}

// badJSON describes an error without Go's terminology.
func badJSON(err error) error {
	var wrong *json.UnmarshalTypeError
	switch field, unknown := strings.CutPrefix(err.Error(), "json: unknown field "); {
	case unknown:
		return fmt.Errorf("field %s is not known: a newer version of myelin may know it", field)
	case errors.As(err, &wrong):
		return fmt.Errorf("field %q cannot be a %s", strings.ReplaceAll(wrong.Field, "MessageLine.", ""), wrong.Value)
	case errors.Is(err, io.ErrUnexpectedEOF) || strings.Contains(err.Error(), "unexpected end of JSON input"):
		return errors.New("its end is missing; the dump was cut")
	}
	return fmt.Errorf("it is not a JSON object: %w", err)
}

// seconds converts a time in a dump to Unix seconds. An empty text is 0.
func seconds(field, text string) (uint32, error) {
	if text == "" {
		return 0, nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil || t.Unix() < 0 || t.Unix() > math.MaxUint32 {
		return 0, fmt.Errorf("%s: %q is not a time such as 2006-01-02T15:04:05Z", field, text)
	}
	return uint32(t.Unix()), nil
}

// publish returns the message of a line.
func (l *MessageLine) publish() (*packet.Publish, error) {
	if l.Made != nil {
		return l.Made, nil
	}
	at, err := seconds("received", l.Received)
	if err != nil {
		return nil, err
	}
	m := packet.Message{
		Topic: l.Topic, QoS: l.QoS, Retain: l.Retain, PayloadFormat: l.PayloadFormat, ContentType: l.ContentType,
		ResponseTopic: l.ResponseTopic, Correlation: l.Correlation, Payload: l.PayloadBase64,
	}
	if l.Payload != nil {
		if l.PayloadBase64 != nil {
			return nil, errors.New("it has both payload and payload_base64")
		}
		m.Payload = []byte(*l.Payload)
	}
	if n := int64(len(m.Topic) + len(m.Payload)); l.Size != 0 && l.Size != n {
		return nil, fmt.Errorf("topic and payload have %d bytes, but size is %d: another program has changed the text; "+
			"remove size to accept it", n, l.Size)
	}
	if l.Expires != "" {
		t, err := time.Parse(time.RFC3339, l.Expires)
		left := t.Unix() - int64(at)
		if err != nil || left < 0 || left > math.MaxUint32 {
			return nil, fmt.Errorf("expires: %q is not a time after received", l.Expires)
		}
		m.HasExpiry = true
		m.Expiry = uint32(left)
	}
	for _, u := range l.UserProperties {
		m.User = append(m.User, packet.UserProperty{Key: u[0], Value: u[1]})
	}
	return packet.NewPublish(&m, at)
}

// will returns the will of a session, or nil.
func (l *SessionLine) will() (w *store.Will, armed bool, err error) {
	if l.Will == nil {
		return nil, false, nil
	}
	m, err := l.Will.publish()
	if err != nil {
		return nil, false, err
	}
	w = &store.Will{
		Msg: m, Delay: l.Will.Delay, Address: l.Will.Address, Listener: l.Will.Listener, Granted: l.Will.Granted,
	}
	return w, l.Will.Armed, nil
}

// subs returns the subscriptions of a session.
func (l *SessionLine) subs() (subs []store.Sub, err error) {
	for _, x := range l.Subscriptions {
		if _, err := topic.ParseFilter(x.Filter); err != nil {
			return nil, fmt.Errorf("subscription to %q: %w", x.Filter, err)
		}
		if x.QoS > packet.ExactlyOnce || x.RetainHandling > 2 || x.ID > packet.MaxRemaining {
			return nil, fmt.Errorf("subscription to %q: qos, retain_handling or id is out of range", x.Filter)
		}
		o := packet.SubOptions(x.QoS) | packet.SubOptions(x.RetainHandling)<<packet.RetainHandlingShift
		if x.NoLocal {
			o |= packet.NoLocal
		}
		if x.RetainAsPublished {
			o |= packet.RetainAsPublished
		}
		subs = append(subs, store.Sub{Filter: x.Filter, ID: x.ID, Options: o, RetainedPending: x.RetainedOwed, Suspended: x.Suspended})
	}
	return subs, nil
}
