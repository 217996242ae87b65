package cli

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
)

// printer writes answers of the API: tables for people, JSON lines for programs.
type printer struct {
	out   io.Writer
	json  bool
	also  string // a wide column that is shown anyway, because the rows are sorted or selected by it
	table table
	below table // the lists inside the rows, from fields with the tag below

	zone    *time.Location // of the times in tables and texts; nil: UTC
	ifEmpty error          // returned in place of an empty list
}

// convertTimes converts the times in v to the zone in which they are printed.
func (p *printer) convertTimes(v reflect.Value) {
	if p.json || p.zone == nil {
		setZone(v, time.UTC)
	} else {
		setZone(v, p.zone)
	}
}

// table prints aligned rows below a header. The zero value is ready to use.
type table struct{ w *tabwriter.Writer }

// begin writes the header row. Later calls do nothing.
func (t *table) begin(out io.Writer, columns []column) {
	if t.w != nil {
		return
	}
	var titles []string
	for _, c := range columns {
		titles = append(titles, strings.ToUpper(strings.ReplaceAll(c.name, "_", " ")))
	}
	t.w = tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t.w, strings.Join(titles, "\t"))
}

// add writes one line: first the given cells, then the value of each column in row.
func (t *table) add(row reflect.Value, columns []column, cells ...string) {
	if x, ok := row.Interface().(interface{ InWords() any }); ok { // the same type, with words in place of codes
		row = reflect.ValueOf(x.InWords())
	}
	for _, c := range columns {
		cells = append(cells, c.cell(row))
	}
	fmt.Fprintln(t.w, strings.Join(cells, "\t"))
}

// rows prints the items of a list. JSON is written at once; a table is buffered until flush.
func (p *printer) rows(items reflect.Value) error {
	p.convertTimes(items)
	if p.json {
		for i := range items.Len() {
			if err := WriteJSON(p.out, items.Index(i).Interface()); err != nil {
				return ClosedPipe(err)
			}
		}
		return nil
	}
	columns := columnsOf(items.Type().Elem(), true, p.also)
	p.table.begin(p.out, columns)
	for _, row := range items.Seq2() {
		p.table.add(row, columns)
		for _, f := range reflect.VisibleFields(row.Type()) {
			if f.Tag.Get("below") == "" || row.FieldByIndex(f.Index).Len() == 0 {
				continue
			}
			inner := columnsOf(f.Type.Elem(), true, "")
			if inner[0].name == columns[0].name { // two columns must not have one title
				inner[0].name = f.Name
			}
			p.below.begin(p.out, slices.Concat(columns[:1], inner))
			for _, item := range row.FieldByIndex(f.Index).Seq2() {
				p.below.add(item, inner, columns[0].cell(row))
			}
		}
	}
	return nil
}

func (p *printer) flush() error {
	if p.table.w == nil {
		return nil
	}
	if err := p.table.w.Flush(); err != nil || p.below.w == nil {
		return ClosedPipe(err)
	}
	_, err := fmt.Fprintln(p.out)
	return ClosedPipe(cmp.Or(err, p.below.w.Flush()))
}

// longList is the length in characters above which a list is printed with one item per line.
const longList = 100

// one prints an API answer that is a single object. It prints one line per field, and then any nested lists as tables.
func (p *printer) one(v reflect.Value) error {
	p.convertTimes(v)
	if p.json {
		return ClosedPipe(WriteJSON(p.out, v.Interface()))
	}
	if x, ok := v.Interface().(interface{ Text() string }); ok {
		_, err := io.WriteString(phrase.Escaping(p.out), x.Text())
		return ClosedPipe(err)
	}
	w := tabwriter.NewWriter(p.out, 0, 8, 2, ' ', 0)
	var below []reflect.Value
	var texts []string
	for _, c := range columnsOf(v.Type(), false, "") {
		x := v.FieldByIndex(c.index)
		if x.Kind() == reflect.Slice && x.Type().Elem().Kind() == reflect.Struct {
			below = append(below, x)
			continue
		}
		if list, ok := x.Interface().([]string); ok && len(strings.Join(list, ", ")) > longList {
			texts = append(texts, "\n"+strings.ReplaceAll(c.name, "_", " "))
			for _, s := range list {
				texts = append(texts, show.Clean(s))
			}
			continue
		}
		fmt.Fprintf(w, "%s\t%s\n", strings.ReplaceAll(c.name, "_", " "), c.cell(v))
	}
	if err := w.Flush(); err != nil {
		return ClosedPipe(err)
	}
	for _, s := range texts {
		if _, err := fmt.Fprintln(p.out, s); err != nil {
			return ClosedPipe(err)
		}
	}
	for _, x := range below {
		if x.Len() == 0 {
			continue
		}
		fmt.Fprintln(p.out)
		t := printer{out: p.out, zone: p.zone}
		if err := t.rows(x); err != nil {
			return err
		}
		if err := t.flush(); err != nil {
			return err
		}
	}
	return nil
}

type column struct {
	name, unit string // unit: bytes, seconds or ""
	omitted    bool   // a value of 0 is shown as absent
	index      []int
}

// columnsOf returns the printable fields of the struct type t. It always omits fields tagged show:"json".
//
// If the parameter table is true, the fields must fit in one row, so it also omits fields tagged "below" or "wide". The
// parameter keepWide names one "wide" field to include anyway.
func columnsOf(t reflect.Type, table bool, keepWide string) (all []column) {
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		hidden := f.Anonymous || !f.IsExported() || f.Tag.Get("show") == "json"
		nested := f.Tag.Get("below") != ""
		tooWide := f.Tag.Get("wide") != "" && name != keepWide
		if hidden || (table && (nested || tooWide)) {
			continue
		}
		all = append(all, column{name, f.Tag.Get("unit"), options != "", f.Index})
	}
	return all
}

// cell formats this column's value in row for a human reader. Sizes are rounded; --json gives exact figures.
func (c column) cell(row reflect.Value) string {
	v := row.FieldByIndex(c.index)
	if c.unit == "" {
		return cell(v)
	}
	n := int64(0)
	if v.CanInt() {
		n = v.Int()
	} else {
		n = int64(v.Uint())
	}
	switch {
	case n < 0 || (n == 0 && c.omitted):
		return "-"
	case c.unit == "bytes":
		return sizeText(n)
	case n == math.MaxUint32:
		return "for ever"
	}
	return (time.Duration(n) * time.Second).String()
}

// sizeText formats a byte count in binary units, such as "512", "1.5KiB" or "23MiB".
func sizeText(n int64) string {
	if n < 1<<10 {
		return strconv.FormatInt(n, 10)
	}
	v := float64(n) / (1 << 10)
	unit := 0
	for ; v >= 1<<10 && unit < 4; unit++ {
		v /= 1 << 10
	}
	form := "%.0f%ciB"
	if v < 10 {
		form = "%.1f%ciB"
	}
	return fmt.Sprintf(form, v, "KMGTP"[unit])
}

// cell formats a value so that it does not break the table.
func cell(v reflect.Value) string {
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return "-"
		}
		v = v.Elem()
	}
	switch x := v.Interface().(type) {
	case time.Time:
		if x.IsZero() {
			return "-"
		}
		return x.Format(time.RFC3339)
	case bool:
		if x {
			return "yes"
		}
		return "no"
	case []string:
		v = reflect.ValueOf(strings.Join(x, ", "))
	case []int, []float64:
		v = reflect.ValueOf(strings.ReplaceAll(strings.Trim(fmt.Sprint(x), "[]"), " ", ", "))
	case map[string]uint64:
		v = reflect.ValueOf(pairs(x))
	case map[string]float64:
		v = reflect.ValueOf(pairs(x))
	case map[string]string:
		v = reflect.ValueOf(pairs(x))
	}
	if s := show.Clean(fmt.Sprint(v)); s != "" {
		return s
	}
	return "-"
}

// pairs formats keys with their values, sorted.
func pairs[T uint64 | float64 | string](m map[string]T) string {
	var all []string
	for k, n := range m {
		all = append(all, fmt.Sprintf("%s: %v", k, n))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}
