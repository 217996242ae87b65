package accounts

import (
	"bytes"
	"encoding/csv"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// People write a title above a table, and totals or remarks below it. None of that may become a user, and no user may
// be taken for it unnoticed. So the import names each title that it ignores, and refuses a footer.

// maxTitles limits the lines in which a header is looked for.
const maxTitles = 20

// titlesAbove returns the lines above the header of a table, such as a title and a date, and their size in bytes. It
// returns nothing if they look like users, as in a table that was sorted together with its header.
func titlesAbove(text []byte) (titles []item, size int) {
	var above [][]byte
	for line := range bytes.Lines(text) {
		comma, named := separator(line)
		header := cellsOf(line, comma)
		if named || len(above) == maxTitles {
			break
		}
		if !slices.ContainsFunc(header, func(title string) bool { return columnName(title) == "user" }) {
			above = append(above, line)
			size += len(line)
			continue
		}
		for i, line := range above {
			cells := cellsOf(line, comma)
			if len(cells) == 0 {
				continue
			}
			isLabel := strings.HasSuffix(cells[0], ":")
			isSentence := len(cells) == 1 && strings.Contains(cells[0], " ")
			isSetOff := len(cellsOf(above[len(above)-1], comma)) == 0
			isHeading := len(titles) == 0 && (isSetOff || (len(cells) == 1 && len(header) > 1))
			if !isLabel && !isSentence && !isHeading {
				return nil, 0
			}
			titles = append(titles, item{line: i + 1, name: cells[0], isTitle: true})
		}
		return titles, size
	}
	return nil, 0
}

// cellsOf returns the cells of a line that are not empty.
func cellsOf(line []byte, comma rune) []string {
	r := csv.NewReader(bytes.NewReader(line))
	r.Comma = comma
	r.LazyQuotes = true
	row, _ := r.Read() // parseTable reports what is wrong with a row
	return filledCells(row)
}

func filledCells(row []string) (filled []string) {
	for _, cell := range row {
		if cell = strings.TrimSpace(cell); cell != "" {
			filled = append(filled, cell)
		}
	}
	return filled
}

// summaryLabel matches what spreadsheets and people write at the start of a row of totals.
var summaryLabel = regexp.MustCompile(
	`(?i)^((grand |sub-?)?totals?|sum|summe|count|anzahl|gesamt|gesamtergebnis|ergebnis|totaal|totale)(:.*| \(?\d.*)?$`)

// looksLikeSummary reports whether a row has the label of a row of totals, and nothing that only a device would have.
func (x *item) looksLikeSummary() bool {
	own := x.kind + strings.Join(x.Roles, "") + x.hash + x.sum + strings.Trim(x.chosen, "0123456789.,")
	return own == "" && summaryLabel.MatchString(x.name)
}

// footerText matches what people write below a table, such as "2 devices" or "Exported on 5 May".
var footerText = regexp.MustCompile(`(?i)^(\d[\d.,]* (devices?|users?|clients?|sensors?|rows?|records?|entries|entry|items?|` +
	`geräte?|benutzer|zeilen?|einträge)\b.*|(page \d|(exported|generated|printed|created) (on|at|by|from|\d)|end of ).*|` +
	`.* \d\d?[./]\d\d?[./]\d{4}|.*: .*|[[:punct:]]{3,})$`)

// footerFinder passes the rows of a table on, and marks totals and the footer. A row that looks like a remark is held
// back, because it is a user if ordinary rows follow it.
type footerFinder struct {
	take     func(*item)
	rows     int // ordinary ones, so far
	lastLine int // of the last row
	remarks  []*item
}

// add takes the next row, from which x was filled.
func (f *footerFinder) add(x *item, row []string) {
	x.isSummary = x.looksLikeSummary()
	if f.isRemark(x, row) {
		f.remarks = append(f.remarks, x)
	} else {
		for _, user := range f.remarks {
			f.take(user)
		}
		f.rows += len(f.remarks) + 1
		f.remarks = nil
		f.take(x)
	}
	f.lastLine = x.line
	for _, cell := range row {
		f.lastLine += strings.Count(cell, "\n")
	}
}

// isRemark reports whether a row below the first has nothing but a text that does not look like a name. Below an empty
// row, that is any text with a space.
func (f *footerFinder) isRemark(x *item, row []string) bool {
	if f.rows == 0 || len(filledCells(row)) > 1 {
		return false
	}
	firstWord, _, hasSpace := strings.Cut(x.name, " ")
	countsRows := f.rows > 1 && firstWord == strconv.Itoa(f.rows)
	standsApart := x.line > f.lastLine+1
	return (hasSpace && (countsRows || standsApart)) || footerText.MatchString(x.name)
}

// finish passes on the remarks that end the table.
func (f *footerFinder) finish() {
	for _, x := range f.remarks {
		x.isSummary = true
		f.take(x)
	}
}
