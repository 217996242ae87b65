package history

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"iter"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/internal/payload/sparkplug"
)

// maxSurveyed limits the messages that are read to choose the columns, while the caller waits for the first line.
const maxSurveyed = 100_000

// omittedTitle is the last column of an export whose fields may not all have a column.
const omittedTitle = "omitted_values"

// table builds the rows of a CSV export. A row starts with fixed columns that describe the message, followed by a
// column for each of the most frequent numeric fields in the payloads.
type table struct {
	titles  []string       // of the values, in the order in which they first appear
	places  map[string]int // in titles
	mayOmit bool           // a field may lack a column

	births      *sparkplug.Table
	birthTopics recorder.TopicSet // see neededBirths
	broker      *broker.Broker
}

// survey reads the first messages of an export to find its columns.
func survey(ctx context.Context, b *broker.Broker, h *recorder.Store, q recorder.Query) (t *table, err error) {
	t = newTable()
	t.broker = b
	t.birthTopics, err = neededBirths(ctx, h, q)
	if err != nil {
		return nil, err
	}
	var fields census
	read := 0
	err = t.read(ctx, h, q, func(r *recorder.Record) bool {
		t.countFields(r, &fields)
		read++
		return read < maxSurveyed
	})
	t.setColumns(&fields)
	t.mayOmit = t.mayOmit || read == maxSurveyed
	return t, err
}

func newTable() *table { return &table{places: map[string]int{}, births: new(sparkplug.Table)} }

func (t *table) countFields(r *recorder.Record, fields *census) {
	for _, s := range t.samples(r) {
		var titles []string
		for title := range values(s.payload) {
			titles = append(titles, title)
		}
		fields.add(titles)
	}
}

func (t *table) setColumns(fields *census) {
	t.titles, t.mayOmit = fields.choose()
	for i, title := range t.titles {
		t.places[title] = i
	}
}

// sample has the values of one row.
type sample struct {
	payload []byte
	at      time.Time // if zero, the message's time applies
}

// samples returns one sample, or one for each timestamp of a Sparkplug message.
func (t *table) samples(r *recorder.Record) (all []sample) {
	m, err := t.births.Decode(r.Topic, r.Payload)
	if err != nil || len(m.Metrics) == 0 {
		return []sample{{payload: r.Payload}}
	}
	for _, x := range m.Moments() {
		all = append(all, sample{x.JSON(), x.Time})
	}
	return all
}

// values yields the numbers in a payload with the titles of their columns.
func values(payload []byte) iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		fields, err := reading.Values(payload)
		if err != nil {
			return // the row still has the payload
		}
		for f, number := range fields {
			switch number.(type) {
			case int, int64, json.Number: // a float would change the last digits
			default:
				number = f.Number
			}
			if f.Skipped == "" && !yield(titleOf(f), number) {
				return
			}
		}
	}
}

// titleOf returns the column title for a field. Every title begins with "value", so it cannot be taken for a
// spreadsheet formula or collide with a fixed column.
func titleOf(f reading.Field) string {
	if f.Depth == 0 {
		return "value"
	}
	return phrase.Cell("value." + phrase.Printable(f.Path))
}

func (t *table) header() []string {
	header := append([]string{"at", "topic", "client_id", "qos", "retain", "payload", "payload_base64"}, t.titles...)
	if t.mayOmit {
		header = append(header, omittedTitle)
	}
	return header
}

// rows yields the CSV rows of a message. Only the first row includes the payload.
func (t *table) rows(r *recorder.Record) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		if len(t.titles) == 0 && !t.mayOmit {
			yield(messageCells(r))
			return
		}
		shown := *r
		for _, s := range t.samples(r) {
			row := messageCells(&shown)
			if !s.at.IsZero() && !reading.IsClockUnset(s.at) {
				row[0] = s.at.In(r.Time().Location()).Format(recorder.TimeLayout)
			}
			if !yield(append(row, t.valueCells(s.payload)...)) {
				return
			}
			shown.Payload = nil
		}
	}
}

func (t *table) valueCells(payload []byte) []string {
	cells := make([]string, len(t.titles))
	var omitted []string
	for title, number := range values(payload) {
		i, known := t.places[title]
		if !known {
			omitted = append(omitted, title)
			continue
		}
		text, _ := json.Marshal(number) // it is finite; only very large and small numbers get an exponent
		cells[i] = string(text)
	}
	if t.mayOmit {
		cells = append(cells, omittedCell(omitted))
	}
	return cells
}

// omittedCell names the first fields of a row that have no column, and counts the others.
func omittedCell(titles []string) string {
	const maxNamed = 5
	text := strings.Join(titles[:min(len(titles), maxNamed)], " ")
	if more := len(titles) - maxNamed; more > 0 {
		text += " and " + strconv.Itoa(more) + " more"
	}
	return phrase.Cell(text)
}

// signedNumber matches a signed number at the end of a cell, such as the -3 in "21.5;-3".
var signedNumber = regexp.MustCompile(`[-+][\d.,]+([;\t\n]|$)`)

// payloadCells returns a payload either as text or encoded in base64. It uses base64 if the text is unsafe in one of
// two ways: the text could control a terminal, or a spreadsheet could find a formula in it. The second check allows for
// spreadsheets that split cells at characters other than commas.
func payloadCells(payload []byte) (text, encoded string) {
	text = string(payload)
	isUnsafe := func(c rune) bool {
		isControl := c != '\n' && c != '\t' && unicode.In(c, unicode.Cc, unicode.Bidi_Control)
		return isControl || c == unicode.ReplacementChar
	}
	hasFormula := phrase.HasInnerFormula(text) && phrase.HasInnerFormula(signedNumber.ReplaceAllString(text, "0$1"))
	switch {
	case hasFormula, strings.ContainsFunc(text, isUnsafe):
		return "", base64.StdEncoding.EncodeToString(payload)
	case strings.HasPrefix(text, "-") && json.Valid(payload):
		return text, ""
	case strings.HasPrefix(text, "'"), phrase.BeginsLikeFormula(text): // a reader can remove the first ' from each payload
		return "'" + text, ""
	}
	return text, ""
}

func messageCells(r *recorder.Record) []string {
	text, encoded := payloadCells(r.Payload)
	return []string{
		r.Time().Format(recorder.TimeLayout), phrase.Cell(phrase.Printable(r.Topic)), phrase.Cell(phrase.Printable(r.Client)),
		strconv.Itoa(int(r.QoS)), strconv.FormatBool(r.Retain), text, phrase.Cell(encoded),
	}
}
