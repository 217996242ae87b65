package check

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// trial is the state of a running check. It must not be used concurrently.
//
// Like a bufio.Writer, it keeps the first error. Later steps do nothing and return empty values, and later verdicts and
// values are ignored. So a check needs no error handling, but a loop that waits for an answer must test ok.
type trial struct {
	*env
	ctx    context.Context
	client *raw.Client
	name   string
	detail string
	values map[string]any
	err    error
}

func (e *env) newClient() *raw.Client {
	return &raw.Client{
		Server: e.o.Server, Net: e.o.Net, ConnectTimeout: e.o.ConnectTimeout,
		Version: e.version, Username: e.o.Username, Password: e.o.Password, NewID: e.id,
		Timeout: e.o.Patience, Quiet: e.o.Quiet, MaxPacket: e.o.MaxPayload + 128<<10,
		MaxQoS: e.qos(2), NoRetain: !available(e.connack.RetainAvailable), Trace: raw.Trace{Began: time.Now()},
	}
}

// ok reports whether the check is still running, that is, it has neither an error nor a verdict.
func (t *trial) ok() bool { return t.err == nil }

// fail ends the check, unless err is nil.
func (t *trial) fail(err error) {
	if t.ok() {
		t.err = err
	}
}

// conclude ends the check with a verdict.
func (t *trial) conclude(s Status, format string, args ...any) {
	t.fail(&verdict{s, fmt.Sprintf(format, args...)})
}

// require ends the check with the status Broken if the condition is false. The formatted text describes the violation.
func (t *trial) require(kept bool, format string, args ...any) {
	if !kept {
		t.conclude(Broken, format, args...)
	}
}

// step calls f unless the check has already ended. An error from f ends the check.
func (t *trial) step(f func() error) {
	if t.ok() {
		t.fail(f())
	}
}

// fetch calls f, unless the check has already ended, and returns its result. An error from f ends the check. Once the
// check has ended, fetch returns a pointer to a zero T, so that callers need no nil test.
func fetch[T any](t *trial, f func() (*T, error)) *T {
	if t.ok() {
		v, err := f()
		if err == nil {
			return v
		}
		t.fail(err)
	}
	return new(T)
}

// try runs the given function and returns the error of any step that fails inside it. That error does not end the
// check.
func (t *trial) try(steps func()) (err error) {
	ended := !t.ok()
	steps() // even if the check has ended, so that they assign their empty results
	if !ended {
		err = t.err
		t.err = nil
	}
	return err
}

// during runs the given function. If a step fails inside it, the description of the situation is prefixed to the error.
func (t *trial) during(situation string, steps func()) {
	if err := t.try(steps); err != nil {
		t.fail(fmt.Errorf("%s: %w", situation, err))
	}
}

// mayClose runs the given function, and allows the server to close the connection meanwhile without failing the check.
// It returns how the connection was closed, or nil if it stayed open.
func (t *trial) mayClose(steps func()) *raw.EndError {
	err := t.try(steps)
	end, closed := errors.AsType[*raw.EndError](err)
	if !closed {
		t.fail(err)
	}
	return end
}

func (t *trial) sleep(d time.Duration) {
	t.step(func() error { return clock.Sleep(t.ctx, d) })
}

// setDetail sets the detail of the finding.
func (t *trial) setDetail(format string, args ...any) { t.detail = fmt.Sprintf(format, args...) }

// also appends a formatted remark to the finding's Detail.
func (t *trial) also(format string, args ...any) {
	if t.detail != "" {
		t.detail += "; "
	}
	t.detail += fmt.Sprintf(format, args...)
}

// value adds an entry to the finding's Values, unless the check has ended.
func (t *trial) value(name string, v any) {
	if !t.ok() {
		return
	}
	if t.values == nil {
		t.values = map[string]any{}
	}
	t.values[name] = v
}

// topic returns a topic or filter that only this check uses.
func (t *trial) topic(name string) string { return t.prefix + t.name + "/" + name }

// id returns a unique client identifier that every server must accept [MQTT-3.1.3-5]: at most 23 letters and
// digits, unless IDPrefix is set.
func (e *env) id() string { return fmt.Sprintf("%s%s%d", e.o.IDPrefix, e.nonce, e.ids.Add(1)) }

// qos returns q, or the server's Maximum QoS if it is lower.
func (e *env) qos(q packet.QoS) packet.QoS { return min(q, valueOr(e.connack.MaxQoS, q)) }

// needV5 skips the check unless the protocol version is MQTT 5.0.
func (t *trial) needV5() {
	if t.version < packet.V5 {
		t.conclude(Skipped, "MQTT 5.0 only")
	}
}

// needQoS ends the check if the server does not support q.
func (t *trial) needQoS(q packet.QoS) {
	if t.qos(q) < q {
		t.conclude(Absent, "CONNACK has Maximum QoS %d", t.qos(q))
	}
}

// need ends the check if a property of the CONNACK says that a feature is not available.
func (t *trial) need(feature string, property *bool) {
	if !available(property) {
		t.conclude(Absent, "CONNACK has %s Available 0", feature)
	}
}

func (t *trial) needRetain()    { t.need("Retain", t.connack.RetainAvailable) }
func (t *trial) needWildcards() { t.need("Wildcard Subscription", t.connack.WildcardAvailable) }

func available(property *bool) bool { return valueOr(property, true) }

// valueOr returns a property of the CONNACK, or its default.
func valueOr[T any](property *T, absent T) T {
	if property == nil {
		return absent
	}
	return *property
}

// repeatUntil calls receive until it reports that all expected messages have come, or Options.Patience is over. A short
// silence does not show that a message is lost.
func (t *trial) repeatUntil(receive func() (isComplete bool)) {
	for began := time.Now(); t.ok(); {
		if receive() || time.Since(began) >= t.o.Patience {
			return
		}
	}
}
