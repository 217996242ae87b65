package sink

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// table turns messages into the rows of a table in PostgreSQL.
type table struct {
	name            string
	quoted, columns string // for SQL
	update          string // the clause for a row whose key exists, or ""
	ignores         bool   // that clause leaves the row out
	ordered         bool   // update has a last parameter, for record.yieldsUntil
	mapping         mapping
}

// ownColumns defines the columns of the default table, which the sink creates itself.
const ownColumns = `"time" timestamptz NOT NULL, topic text NOT NULL, payload jsonb, raw bytea`

func newTable(s *sink) table {
	c := s.Postgres
	t := table{name: cmp.Or(c.Table, "mqtt_messages"), mapping: s.mapping("postgres.columns", c.Columns)}
	quote := func(path string, names []string, separator string) string {
		quoted := make([]string, len(names))
		for i, name := range names {
			if name == "" || len(name) > 63 || strings.ContainsRune(name, 0) {
				s.wrong(path, fault.Quote(name)+" is not a valid PostgreSQL name", "a name has 1 to 63 bytes")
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
	for _, name := range c.Unique {
		if !slices.Contains(t.mapping.names, name) {
			s.wrong("postgres.update_by", fault.Quote(name)+" is not in columns", "name the columns of the table's key")
		}
	}
	if c.IgnoreDuplicates {
		t.update = " ON CONFLICT DO NOTHING" // naming the key would need the right to read
		t.ignores = true
	}
	if c.IgnoreDuplicates && len(c.Unique) > 0 {
		s.wrong("postgres.ignore_duplicates", "update_by is also set",
			"keep the first row with ignore_duplicates, or the last with update_by")
	}
	if len(c.Unique) > 0 && !t.own() {
		var set []string
		for _, name := range t.names() {
			column := quote("postgres.columns", []string{name}, "")
			set = append(set, column+" = EXCLUDED."+column)
		}
		t.update = " ON CONFLICT (" + quote("postgres.update_by", c.Unique, ", ") + ") DO UPDATE SET " + strings.Join(set, ", ")
		if i := slices.IndexFunc(t.names(), func(name string) bool { return c.Columns[name] == "time" }); i >= 0 {
			column := quote("postgres.columns", t.names()[i:i+1], "")
			t.update += fmt.Sprintf(" WHERE (stored.%s > EXCLUDED.%[1]s AND stored.%[1]s <= $%d) IS NOT TRUE", column, len(t.names())+1)
			t.ordered = true
		}
	}
	return t
}

// insertSQL returns the statement for one row.
func (t table) insertSQL() string {
	parameters := make([]string, len(t.names()))
	for i := range parameters {
		parameters[i] = fmt.Sprint("$", i+1)
	}
	return "INSERT INTO " + t.quoted + " AS stored (" + t.columns + ") VALUES (" + strings.Join(parameters, ", ") + ")" + t.update
}

// own reports whether the table has the default columns, because none are configured.
func (t table) own() bool { return len(t.mapping.names) == 0 }

func (t table) names() []string {
	if t.own() {
		return []string{"time", "topic", "payload", "raw"}
	}
	return t.mapping.names
}

// values returns the column values for r. If raw is set, even a JSON payload goes into the column `raw`.
func (t table) values(r *record, raw bool) ([]any, error) {
	switch {
	case !t.own():
		return t.mapping.of(r)
	case raw || !utf8.Valid(r.Payload) || !json.Valid(r.Payload) || hasZero(r.Payload):
		return []any{r.at.UTC(), r.Topic, nil, rawBytes(r.Payload)}, nil
	}
	return []any{r.at.UTC(), r.Topic, json.RawMessage(r.Payload), nil}, nil
}

// hasZero reports whether JSON text contains an escaped NUL character, which jsonb refuses.
func hasZero(text []byte) bool {
	zero := []byte(`\u0000`)
	return bytes.Contains(text, zero) && bytes.Contains(bytes.ReplaceAll(text, []byte(`\\`), nil), zero)
}

// rawBytes is a byte slice that is encoded as a string, without the copy that a conversion would make.
type rawBytes []byte

// MarshalText implements encoding.TextMarshaler.
func (b rawBytes) MarshalText() ([]byte, error) { return b, nil }

// The types of columns that do not take a value as plain text.
const (
	byteaType = 17
	jsonType  = 114
	jsonbType = 3802
)

// columnType is the type of a column.
type columnType struct {
	oid   uint32
	array bool
}

// numberAndTimeTypes are int8, int2, int4, float4, float8, numeric, bool, date, time, timetz, timestamp, timestamptz
// and interval.
var numberAndTimeTypes = []uint32{20, 21, 23, 700, 701, 1700, 16, 1082, 1083, 1266, 1114, 1184, 1186}

// row returns the column values for r in PostgreSQL's text format, with nil for NULL. If raw is set, even a JSON
// payload goes into the column `raw`.
func (t table) row(r *record, types []columnType, raw bool) ([][]byte, error) {
	values, err := t.values(r, raw)
	if err != nil {
		return nil, err
	}
	row := make([][]byte, len(values))
	for i, v := range values {
		if v == nil || (v == "" && slices.Contains(numberAndTimeTypes, types[i].oid)) {
			continue
		}
		row[i], err = types[i].text(v)
		if err != nil {
			return nil, err
		}
	}
	if t.ordered {
		var text []byte
		if limit, yields := r.yieldsUntil(); yields {
			text = limit.UTC().AppendFormat(nil, time.RFC3339Nano)
		}
		row = append(row, text)
	}
	return row, nil
}

var elementEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// text encodes a value that is not null. The result is not nil.
func (c columnType) text(v any) (b []byte, err error) {
	list, isList := v.([]any)
	document, isJSON := v.(json.RawMessage)
	raw, isRaw := v.(rawBytes)
	switch {
	case isList && c.array:
		return appendArray(nil, list)
	case isJSON && c.oid == jsonbType:
		return document, nil
	case c.oid == jsonType, c.oid == jsonbType:
		return asJSON(v)
	case isRaw && c.oid == byteaType:
		b = raw
	case isRaw:
		b = append([]byte{}, raw...)
	default:
		var text string
		text, err = asText(v)
		b = []byte(text)
	}
	if c.oid == byteaType {
		b = hex.AppendEncode([]byte(`\x`), b)
	}
	return b, err
}

// appendArray appends the literal of an array.
func appendArray(b []byte, list []any) (_ []byte, err error) {
	b = append(b, '{')
	for i := 0; i < len(list) && err == nil; i++ {
		if i > 0 {
			b = append(b, ',')
		}
		switch v := list[i].(type) {
		case nil:
			b = append(b, "NULL"...)
		case []any:
			b, err = appendArray(b, v)
		default:
			var text string
			text, err = asText(v)
			b = append(b, `"`+elementEscapes.Replace(text)+`"`...)
		}
	}
	return append(b, '}'), err
}

var copyEscapes = [256]string{'\\': `\\`, '\t': `\t`, '\n': `\n`, '\r': `\r`, 0: `\000`}

// copyText returns rows in the text format of COPY.
func copyText(rows [][][]byte) []byte {
	size := 0
	for _, row := range rows {
		for _, value := range row {
			size += len(value) + len(`\N`) + 1
		}
	}
	b := make([]byte, 0, size)
	for _, row := range rows {
		for _, value := range row {
			if value == nil {
				b = append(b, `\N`...)
			}
			start := 0
			for i, c := range value {
				if copyEscapes[c] != "" {
					b = append(append(b, value[start:i]...), copyEscapes[c]...)
					start = i + 1
				}
			}
			b = append(append(b, value[start:]...), '\t')
		}
		b[len(b)-1] = '\n'
	}
	return b
}

func (t table) preview(r *record) (string, error) {
	values, err := t.values(r, false)
	if err != nil {
		return "", err
	}
	var parts []string
	for i, name := range t.names() {
		text, err := shownAsJSON(values[i])
		if err != nil {
			return "", err
		}
		parts = append(parts, fmt.Sprintf("%s=%s", name, text))
	}
	return t.name + ": " + strings.Join(parts, " "), nil
}
