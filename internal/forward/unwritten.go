package forward

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

const (
	// silentAfter is how long a sink must have written no value before it reports the messages that it leaves out.
	silentAfter = 15 * time.Minute
	// logUnwrittenAfter is how many messages must lack a value before the sink logs a warning. A few are normal.
	logUnwrittenAfter = 10
)

// unwritten counts the messages that a sink has left out since it last wrote a value.
type unwritten struct {
	lastWrite           time.Time // zero: none since the start or the last edit
	valueless, unwanted tally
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

// LackedValue counts a message in which a sink has found nothing to write.
func (r *report) LackedValue(topic string) {
	var now unwritten
	r.update(func(*Status) {
		r.unwritten.valueless.add(topic)
		now = r.unwritten
	})
	silent := now.valueless.count >= logUnwrittenAfter && time.Since(now.lastWrite) >= silentAfter
	if silent && r.due("unwritten", time.Hour) {
		r.log.Warn("forward writes nothing, because it finds no value in its messages",
			"topic", now.valueless.lastTopic, "hint", now.valueless.hint())
	}
}
