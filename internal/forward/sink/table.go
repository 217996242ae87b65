package sink

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// table turns messages into the rows of a table in PostgreSQL.
type table struct {
	name            string
	quoted, columns string // for SQL
	mapping         mapping
}

// ownColumns are those of a table that the sink creates.
const ownColumns = `"time" timestamptz NOT NULL, topic text NOT NULL, payload jsonb, raw bytea`

func newTable(s *sink) table {
	c := s.Postgres
	t := table{name: cmp.Or(c.Table, "mqtt_messages"), mapping: s.mapping("postgres.columns", c.Columns)}
	quote := func(path string, names []string, separator string) string {
		quoted := make([]string, len(names))
		for i, name := range names {
			if name == "" || len(name) > 63 || strings.ContainsRune(name, 0) {
				s.wrong(path, fault.Quote(name)+" is no name in PostgreSQL", "a name has 1 to 63 bytes")
			}
			quoted[i] = `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
		}
		return strings.Join(quoted, separator)
	}
	if c.Table == "" && !t.own() {
		s.wrong("postgres.columns", "table is missing", "name the table that has these columns")
	}
	t.quoted = quote("postgres.table", strings.SplitN(t.name, ".", 2), ".")
	t.columns = quote("postgres.columns", t.names(), ", ")
	return t
}

// own reports whether the table has ownColumns.
func (t table) own() bool { return len(t.mapping.names) == 0 }

func (t table) names() []string {
	if t.own() {
		return []string{"time", "topic", "payload", "raw"}
	}
	return t.mapping.names
}

// values returns the row for a message. raw puts even JSON into the column raw.
func (t table) values(r *record, raw bool) ([]any, error) {
	switch {
	case !t.own():
		return t.mapping.of(r)
	case raw || !utf8.Valid(r.Payload) || !json.Valid(r.Payload) ||
		bytes.Contains(bytes.ReplaceAll(r.Payload, []byte(`\\`), nil), []byte(`\u0000`)):
		return []any{r.at.UTC(), r.Topic, nil, string(r.Payload)}, nil
	}
	return []any{r.at.UTC(), r.Topic, json.RawMessage(r.Payload), nil}, nil
}

// The types of columns that do not take a value as plain text.
const (
	byteaType = 17
	jsonType  = 114
	jsonbType = 3802
)

var copyEscapes = strings.NewReplacer(`\`, `\\`, "\t", `\t`, "\n", `\n`, "\r", `\r`, "\x00", `\000`)

// appendRow appends a row in the text format of COPY. types are those of the columns. raw: see values.
func (t table) appendRow(b []byte, r *record, types []uint32, raw bool) ([]byte, error) {
	values, err := t.values(r, raw)
	if err != nil {
		return nil, err
	}
	for i, v := range values {
		var text string
		if slices.Contains([]uint32{jsonType, jsonbType}, types[i]) {
			var encoded []byte
			encoded, err = asJSON(v)
			text = string(encoded)
		} else {
			text, err = asText(v)
		}
		switch {
		case err != nil:
			return nil, err
		case v == nil:
			b = append(b, `\N`...)
		case types[i] == byteaType:
			b = hex.AppendEncode(append(b, `\\x`...), []byte(text))
		default:
			b = append(b, copyEscapes.Replace(text)...)
		}
		b = append(b, '\t')
	}
	b[len(b)-1] = '\n'
	return b, nil
}

func (t table) preview(r *record) (string, error) {
	values, err := t.values(r, false)
	if err != nil {
		return "", err
	}
	var parts []string
	for i, name := range t.names() {
		text, err := asJSON(values[i])
		if err != nil {
			return "", err
		}
		parts = append(parts, fmt.Sprintf("%s=%s", name, text))
	}
	return t.name + ": " + strings.Join(parts, " "), nil
}
