// Package sink writes messages to InfluxDB, PostgreSQL and web services, serves their numbers to Prometheus, and
// publishes changed copies. Each sink is a forward that uses Queue.Batches.
//
// Read, in config.go, parses the configuration section `sinks`, and Specs turns the result into forwards. Each kind of
// destination has its own file and an entry in kinds. expression.go compiles the expressions in the settings, and
// tolerance.go makes them tolerate missing values.
package sink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/payload/extract"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/topic"
)

// kinds returns the constructor for each kind of destination. A constructor checks the settings and reports faults with
// sink.wrong. It opens no file or connection.
func kinds() map[string]func(*sink) destination {
	return map[string]func(*sink) destination{
		"influxdb": newInflux, "prometheus": newPrometheus, "postgres": newPostgres, "http": newHTTP, "publish": newPublish,
	}
}

// destination is where a sink writes.
type destination struct {
	name  string // for people; it has no secret
	batch forward.BatchOptions
	// open reads the secrets and certificates. It does not connect.
	open func(secret.Place) (writer, error)
	// preview describes what a writer would send.
	preview    func(*record) (string, error)
	numeric    bool // it takes only the numbers of a payload
	database   bool // it stores readings, whereas other sinks often select rare events by returning null
	local      bool // it is in this process, so all nodes reach it alike
	withdraws  bool // a message without numbers still changes it
	latestOnly bool // it keeps only present values, so it gets no historical samples
	// gives reports whether the writer would send anything for a record. It may be nil.
	gives func(*record) bool
	// arrange makes final adjustments to the records of one message before they are written. It may be nil.
	arrange func([]*record)
	// begin runs before the worker takes its first message, and end after the worker. It may be nil.
	begin func(*forward.Queue) (end func())
	// rehearse tests whether the destination would accept the records; see forward.BatchOptions.Rehearse. It may be
	// nil.
	rehearse func(context.Context, writer, *forward.Queue, []*record) error
}

// writer writes to a destination. After a failure it may be closed, and another is opened.
type writer interface {
	write(ctx context.Context, q *forward.Queue, all []*record) error
	try(context.Context) (passed []string, _ error) // see Try
	close()
}

// growingWriter is the writer of a destination that sets forward.BatchOptions.Growth.
type growingWriter interface {
	// writeGrown is like write, but may return forward.ErrTooLarge.
	writeGrown(ctx context.Context, q *forward.Queue, all []*record) error
}

// writeTime is the timeout for a write, including the time to connect. An upload that still moves extends it.
const writeTime = time.Minute

// sink is a compiled Config.
type sink struct {
	Config
	destination
	values       *Values
	filters      []filter
	names        []string // of all named levels, sorted
	except       []string // Config.Except as plain filters
	where, when  *formula
	each, data   *formula
	tags, texts  mapping
	readsPayload bool           // an expression does
	zone         *time.Location // of times that state none
	births       births
	faults       fault.Faults
}

// filter is a parsed entry of the setting `topics`.
type filter struct {
	plain  string         // with + for the names
	places map[string]int // of the named levels
}

func (s *sink) wrong(path, what, hint string) { s.faults = append(s.faults, s.fault(path, what, hint)) }

func compile(c Config, values *Values) *sink {
	s := &sink{Config: c, values: values}
	s.births.broker.Store(c.broker)
	if err := forward.CheckName(c.Name); c.Name == "" {
		s.wrong("", "name is missing", "the name identifies the sink's queue")
	} else if err != nil {
		s.wrong("name", err.Error(), fault.Of(err)[0].Hint)
	}
	if len(c.Topics) == 0 {
		s.wrong("topics", "no filters are listed", `list filters, such as ["sensors/{room}"]; `+hashHint)
	}
	for i, text := range c.Topics {
		s.addFilter(fmt.Sprint("topics.", i), text)
	}
	for i, text := range c.Except {
		if plain, what, hint := dialect.Protecting(text, nil); what != "" {
			s.wrong(fmt.Sprint("except.", i), what, hint)
		} else {
			s.checkFilter(fmt.Sprint("except.", i), plain)
		}
	}
	s.except = dialect.Plain(c.Except)
	slices.Sort(s.names)
	s.names = slices.Compact(s.names)
	s.where = s.optional("where", c.Where)
	s.when = s.optional("time", c.Time)
	if s.where != nil && !s.where.MayBeCondition() {
		s.wrong("where", "it is neither true nor false", "write a condition, such as payload.leak == true")
	}
	s.compileZone()
	s.compileShape()
	if c.Kind == "" {
		s.wrong("", "the destination is missing", "add one of "+strings.Join(slices.Sorted(maps.Keys(kinds())), ", "))
	} else {
		s.destination = kinds()[c.Kind](s)
	}
	return s
}

var labelName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_]*$`)

// compileShape compiles the settings that control how a message is converted into records.
func (s *sink) compileShape() {
	s.each = s.optional("each", s.Each)
	s.data = s.optional("data", s.Data)
	s.tags = s.mapping("tags", s.Tags)
	s.texts = s.mapping("texts", s.Texts)
	if s.Each != "" && slices.Contains(s.names, extract.Item) {
		s.wrong("each", "a level is called "+extract.Item+", like its elements", "choose another name for the level")
	}
	for _, name := range s.tags.names {
		if !labelName.MatchString(name) || slices.Contains([]string{"topic", "field", "time"}, name) {
			s.wrong("tags."+name, "not a valid tag name", "use letters, digits and _; topic, field and time are reserved")
		}
	}
	const elsewhere = "postgres has columns for that, http has json, and publish has placeholders in its topic"
	if len(s.Tags) > 0 && s.Kind != "influxdb" && s.Kind != "prometheus" {
		s.wrong("tags", "only influxdb and prometheus have tags", elsewhere)
	}
	if len(s.Texts) > 0 && s.Kind != "influxdb" {
		s.wrong("texts", "only influxdb has text fields", "prometheus has tags; "+elsewhere)
	}
}

var namedLevel = regexp.MustCompile(`^\{([A-Za-z][A-Za-z0-9_]*)\}$`)

func (s *sink) addFilter(path, text string) {
	f := filter{places: map[string]int{}}
	levels := strings.Split(text, "/")
	for i, level := range levels {
		switch m := namedLevel.FindStringSubmatch(level); {
		case m == nil && strings.ContainsAny(level, "{}"):
			s.wrong(path, fault.Quote(level)+" is not a valid named level", "use letters, digits and _ for the whole level: {room}")
		case m == nil:
		case extract.IsVariable(m[1]), m[1] == "client", slices.Contains(slices.Collect(maps.Keys(f.places)), m[1]):
			s.wrong(path, "the name "+m[1]+" is taken", "choose another name for the level")
		default:
			levels[i] = "+"
			f.places[m[1]] = i
			s.names = append(s.names, m[1])
		}
	}
	f.plain = strings.Join(levels, "/")
	s.checkFilter(path, f.plain)
	s.filters = append(s.filters, f)
}

func (s *sink) checkFilter(path, text string) {
	switch f, err := topic.ParseFilter(text); {
	case err != nil:
		s.wrong(path, fault.Quote(text)+": "+err.Error(), "+ stands for one level, and # for the rest")
	case f.Shared(), strings.HasPrefix(text, broker.ForwardPrefix):
		s.wrong(path, "a sink cannot subscribe to "+fault.Quote(text), "use an ordinary filter; in a cluster one node runs the sink")
	}
}

// Check reads the secrets and certificates of the sinks, and returns what is wrong with them.
func Check(all []Config, getenv func(string) string) error {
	var faults fault.Faults
	for _, c := range all {
		w, err := compile(c, new(Values)).open(c.place(getenv))
		if err == nil {
			w.close()
		}
		for _, f := range fault.Of(err) {
			faults = append(faults, c.fault(c.Kind, f.What, f.Hint))
		}
	}
	return faults.Err()
}

// Specs returns a forward for each configured sink. Prometheus sinks write their numbers to values.
func Specs(all []Config, getenv func(string) string, values *Values) (specs []forward.Spec) {
	for _, c := range all {
		s := compile(c, values)
		var filters []string
		for _, f := range s.filters {
			filters = append(filters, f.plain)
		}
		slices.Sort(filters)
		spec := forward.Spec{
			Name: c.Name, Kind: c.Kind, Destination: s.name, Filters: forward.Patient(slices.Compact(filters)),
			MaxQueued: c.MaxQueued, MaxAge: c.MaxAge, Settings: c.settings, Preview: s.describe, Except: s.except,
			Work: func(ctx context.Context, q *forward.Queue) error { return s.work(ctx, q, c.place(getenv)) },
		}
		if !s.local {
			spec.Reach = func(ctx context.Context) (int, error) {
				passed, err := s.test(ctx, c.place(getenv))
				return len(passed), err
			}
		}
		specs = append(specs, spec)
	}
	return specs
}

// counter counts the messages that a sink leaves out. forward.Queue implements it.
type counter interface {
	Discarded(reason string)
	LackedValue(topic string, isReading bool)
	FailedCondition(topic string)
}

// wants reports whether m should be passed to the writer. It is called once per message, so it also counts the messages
// that are left out. If an expression fails for m, wants returns true, so that the write rejects m with the reason.
func (s *sink) wants(q counter, m *forward.Message) bool {
	s.resolveAliases(m)
	if s.excepts(m) {
		return false
	}
	unprocessed := s.where == nil && s.gives == nil && !s.reshapes() && !s.isSparkplug(m)
	if unprocessed && !(s.numeric && reading.LacksNumbers(m.Payload)) {
		return true
	}
	all, isEmptyList, err := s.convert(m)
	switch {
	case errors.Is(err, errUnwanted):
		q.FailedCondition(m.Topic)
		return false
	case err != nil, slices.ContainsFunc(all, s.hasValue):
		return true
	}
	q.Discarded(forward.NoValue)
	q.LackedValue(m.Topic, s.database && len(m.Payload) > 0 && !isEmptyList)
	return s.withdraws
}

func (s *sink) excepts(m *forward.Message) bool {
	return slices.ContainsFunc(s.except, func(f string) bool { return topic.Match(f, m.Topic) })
}

func (s *sink) hasValue(r *record) bool {
	if s.gives != nil {
		return s.gives(r)
	}
	return !s.numeric || slices.ContainsFunc(r.texts, func(text string) bool { return text != "" }) || !reading.LacksNumbers(r.Payload)
}

// maxPreviews limits the records that the preview of a message shows.
const maxPreviews = 100

func (s *sink) describe(m *forward.Message) (string, error) {
	if s.excepts(m) {
		return "", nil
	}
	all, err := s.records(m)
	if errors.Is(err, errUnwanted) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	var lines, skipped []string
	for _, r := range all[:min(len(all), maxPreviews)] {
		text, err := s.preview(r)
		if err != nil {
			return "", err
		}
		if text != "" {
			lines = append(lines, text)
		}
		if s.numeric {
			skipped = append(skipped, s.skips(r.Payload))
		}
	}
	if len(all) > maxPreviews {
		lines = append(lines, fmt.Sprintf("# and %d more", len(all)-maxPreviews))
	}
	if len(lines) > 0 && slices.ContainsFunc(all, func(r *record) bool { return r.unsetClock }) {
		lines = append(lines, "# uses the arrival time, because the device's clock does not appear to be set")
	}
	if len(lines) > 0 && all[0].zoneless && all[0].ownTime {
		lines = append(lines, s.describeZone(all[0]))
	}
	if len(lines) == 0 && (s.numeric || len(all) == 0) {
		lines = append(lines, "# sends nothing, and counts the message as "+forward.NoValue)
	}
	return strings.Join(lines, "\n") + strings.Join(slices.Compact(skipped), ""), nil
}

// reject returns an error that is the fault of a message.
func reject(format string, a ...any) error { return forward.Rejection(fmt.Errorf(format, a...)) }
