package cli

import (
	"fmt"
	"io"
	"reflect"
	"strings"
	"text/tabwriter"
)

// inner prints lists inside the rows of a table, from fields with the tag below, as a second table. Its first column is
// the first column of the outer row.
type inner struct{ table *tabwriter.Writer }

// add adds the lists of one row.
func (x *inner) add(out io.Writer, row reflect.Value, first column) {
	for _, f := range reflect.VisibleFields(row.Type()) {
		if f.Tag.Get("below") == "" {
			continue
		}
		columns := columnsOf(f.Type.Elem(), true, "")
		if x.table == nil {
			x.table = tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
			fmt.Fprintln(x.table, strings.Join(heads(append([]column{first}, columns...)), "\t"))
		}
		list := row.FieldByIndex(f.Index)
		for i := range list.Len() {
			cells := []string{first.cell(row)}
			for _, c := range columns {
				cells = append(cells, c.cell(list.Index(i)))
			}
			fmt.Fprintln(x.table, strings.Join(cells, "\t"))
		}
	}
}

func (x *inner) flush(out io.Writer) error {
	if x.table == nil {
		return nil
	}
	if _, err := fmt.Fprintln(out); err != nil {
		return closedPipe(err)
	}
	return closedPipe(x.table.Flush())
}

// heads returns the column titles of a table.
func heads(columns []column) (all []string) {
	for _, c := range columns {
		all = append(all, strings.ToUpper(strings.ReplaceAll(c.name, "_", " ")))
	}
	return all
}
