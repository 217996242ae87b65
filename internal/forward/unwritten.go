package forward

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// NoValue is the key in Status.Drops for the messages in which a sink finds nothing to write.
const NoValue = "no_value"

const (
	// silentAfter is how long a sink must have written no value before it reports the messages that it leaves out.
	silentAfter = 15 * time.Minute
	// logUnwrittenAfter is how many messages must lack a value before the sink logs a warning. A few are normal.
	logUnwrittenAfter = 10

	// Many sinks get some messages without a value, also in bursts. That is a loss only if nothing else arrives, and
	// such messages came in lossSeconds different seconds. A new sink also needs lossMessages of them, and a sink that
	// has written before must have got them for lossPeriod.
	lossSeconds  = 10
	lossMessages = 50
	lossPeriod   = 24 * time.Hour
)

// unwritten counts the messages that a sink has left out since it last wrote a value.
type unwritten struct {
	lastWrite           time.Time // zero: none since the start or the last edit
	valueless, unwanted tally
	missed              missedReadings
}

// missedReadings describes the valueless messages that should have had a value.
type missedReadings struct {
	count, seconds int
	first, last    time.Time
}

func (m *missedReadings) add(now time.Time) {
	if m.count == 0 {
		m.first = now
	}
	if now.Unix() != m.last.Unix() {
		m.seconds++
	}
	m.count++
	m.last = now
}

// loss says whether the named sink drops every reading.
func (u *unwritten) loss(sink string) Loss {
	m := u.missed
	isLong := m.last.Sub(m.first) >= lossPeriod
	if m.seconds < lossSeconds || (!isLong && (m.count < lossMessages || !u.lastWrite.IsZero())) {
		return Loss{Reason: NoValue, Over: !u.lastWrite.IsZero()}
	}
	return Loss{Reason: NoValue, At: m.last, Tentative: !isLong, Cause: fault.Fault{
		What: "the sink " + sink + " drops every message, because it finds no value in them",
		Hint: "`myelin ctl forward test TOPIC PAYLOAD` shows what the sink makes of a message; `where` excludes messages on purpose",
	}}
}

type tally struct {
	count     uint64
	lastTopic string
}

func (t *tally) add(topic string) {
	t.count++
	t.lastTopic = phrase.Shorten(topic, 200)
}

func (t tally) hint() string {
	return "`myelin ctl forward test " + phrase.ShellWord(t.lastTopic) + " PAYLOAD` shows what the sink makes of a message"
}

// describe adds a warning to s if the sink leaves out all its messages. If the cause is the `where` condition, it adds
// only a remark, because that is normal for a sink that forwards alarms.
func (u *unwritten) describe(s *Status) {
	switch {
	case time.Since(u.lastWrite) < silentAfter:
	case u.valueless.count > 0:
		s.Warning.What = "the sink writes nothing, because it found no value in " + phrase.Count(u.valueless.count, "message")
		s.Warning.Hint = u.valueless.hint()
	case u.unwanted.count > 0:
		s.Remark = "the sink writes nothing, because `where` excluded " + phrase.Count(u.unwanted.count, "message") +
			"; " + u.unwanted.hint()
	}
}

// WroteValue reports that the destination of a sink has taken a value.
func (r *report) WroteValue() {
	r.update(func(*Status) { r.unwritten = unwritten{lastWrite: time.Now()} })
}

// FailedCondition counts a message that does not fulfil the condition of a sink.
func (r *report) FailedCondition(topic string) {
	r.update(func(*Status) { r.unwritten.unwanted.add(topic) })
}

// LackedValue counts a message in which a sink has found nothing to write. isReading says that the message should have
// had a value.
func (r *report) LackedValue(topic string, isReading bool) {
	var now unwritten
	r.update(func(*Status) {
		r.unwritten.valueless.add(topic)
		if isReading {
			r.unwritten.missed.add(time.Now())
		}
		now = r.unwritten
	})
	silent := now.valueless.count >= logUnwrittenAfter && time.Since(now.lastWrite) >= silentAfter
	if silent && r.due("unwritten", time.Hour) {
		r.log.Warn("forward writes nothing, because it finds no value in its messages",
			"topic", now.valueless.lastTopic, "hint", now.valueless.hint())
	}
}
