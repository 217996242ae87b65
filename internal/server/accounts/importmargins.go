package accounts

import (
	"bytes"
	"encoding/csv"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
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

const (
	// maxFooter is the most rows that a footer has.
	maxFooter = 5
	// manyRows is the number of rows from which the spelling that their names share is no coincidence.
	manyRows = 10
)

// rowShape has the features that the rows of a table share with each other, and not with a footer.
type rowShape struct {
	filled         []bool // by column, apart from the password
	password       string
	follows        bool // no empty row precedes it
	startsInLower  bool
	words          int // of its name; for several rows, the most
	hasDigit       bool
	hasLetter      bool
	hasProse       bool // its name begins with a number, or has the punctuation of a label or a date; for several rows, any has
	hasTextBesides bool // beside its name, and apart from numbers
}

func shapeOf(name string, columns []column, row []string) rowShape {
	first, _ := utf8.DecodeRuneInString(name)
	s := rowShape{
		startsInLower: unicode.IsLower(first), words: len(strings.Fields(name)),
		hasDigit: strings.ContainsFunc(name, unicode.IsDigit), hasLetter: strings.ContainsFunc(name, unicode.IsLetter),
	}
	s.hasProse = strings.HasSuffix(name, ":") || (s.words > 1 && (!unicode.IsLetter(first) || strings.ContainsAny(name, ":/.")))
	for i, c := range columns {
		var cell string
		if i < len(row) && c.name != "user" && c.name != "notes" {
			cell = strings.TrimSpace(row[i])
		}
		if c.name == "password" {
			s.password = cell
		}
		s.filled = append(s.filled, cell != "" && c.name != "password")
		s.hasTextBesides = s.hasTextBesides || strings.Trim(cell, "0123456789.,") != ""
	}
	return s
}

// footerFinder passes the rows of a table on, and marks a footer: the last rows, if they have only a name and numbers,
// and lack a feature that all rows above them share. Such a row is held back, because it is a user if others follow.
type footerFinder struct {
	take     func(*item)
	rows     int      // that were passed on
	shared   rowShape // by these rows
	lastLine int      // of the last row
	held     []*item
	shapes   []rowShape // of held
}

// add takes the next row, from which x was filled.
func (f *footerFinder) add(x *item, columns []column, row []string) {
	s := shapeOf(x.name, columns, row)
	s.follows = f.rows == 0 || x.line == f.lastLine+1
	f.lastLine = x.line + strings.Count(strings.Join(row, ""), "\n")
	f.held = append(f.held, x)
	f.shapes = append(f.shapes, s)
	if f.isOdd(s) && len(f.held) <= maxFooter {
		return
	}
	for i, user := range f.held {
		f.share(f.shapes[i])
		f.take(user)
	}
	f.held = nil
	f.shapes = nil
}

// isOdd reports whether a row may belong to a footer.
func (f *footerFinder) isOdd(s rowShape) bool {
	all := f.shared
	switch {
	case f.rows == 0 || s.hasTextBesides:
		return false
	case s.password == strconv.Itoa(f.rows), s.hasProse && !all.hasProse, !s.hasLetter && !s.hasDigit:
		return true
	case s.words == 1 && (s.startsInLower || s.hasDigit): // such as lamp or ESP-01
		return false
	}
	for i := range s.filled {
		if all.filled[i] && !s.filled[i] {
			return true
		}
	}
	lacksPassword := f.rows > 1 && all.password != "" && s.password == ""
	hasOtherCase := all.startsInLower && !s.startsInLower
	lacksDigit := all.hasDigit && !s.hasDigit
	isSpelledOddly := (hasOtherCase && (lacksDigit || s.words > all.words)) || (f.rows >= manyRows && (hasOtherCase || lacksDigit))
	return lacksPassword || isSpelledOddly || s.words > all.words+1 || (all.follows && !s.follows)
}

// share keeps the features that s has in common with the earlier rows.
func (f *footerFinder) share(s rowShape) {
	f.rows++
	if f.rows == 1 {
		f.shared = s
		return
	}
	all := &f.shared
	for i := range s.filled {
		all.filled[i] = all.filled[i] && s.filled[i]
	}
	all.follows = all.follows && s.follows
	all.startsInLower = all.startsInLower && s.startsInLower
	all.hasProse = all.hasProse || s.hasProse
	if s.password == "" {
		all.password = ""
	}
	all.words = max(all.words, s.words)
	all.hasDigit = all.hasDigit && s.hasDigit
}

// finish passes on the rows that end the table.
func (f *footerFinder) finish() {
	for _, x := range f.held {
		x.isSummary = true
		f.take(x)
	}
}
