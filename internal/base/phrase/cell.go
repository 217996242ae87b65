package phrase

import (
	"regexp"
	"strings"
)

// innerFormula matches the start of a formula after a semicolon, tab or line break within a CSV cell. Some spreadsheets
// start a new cell at these characters, and would then run the formula. Quoting the cell does not prevent this: such a
// spreadsheet does not split at commas, so it does not see the quote as the start of a cell.
var innerFormula = regexp.MustCompile(`([;\t\r\n])("*[-+=@])`)

// Cell escapes s for a CSV file, so that spreadsheets do not interpret it as a formula.
func Cell(s string) string {
	if HasInnerFormula(s) {
		s = innerFormula.ReplaceAllString(s, "$1'$2")
	}
	if BeginsLikeFormula(s) {
		return "'" + s
	}
	return s
}

// BeginsLikeFormula reports whether s starts with a character that makes a spreadsheet treat it as a formula.
func BeginsLikeFormula(s string) bool { return s != "" && strings.Contains("=+-@\t\r", s[:1]) }

// HasInnerFormula reports whether s contains a formula after a semicolon, tab or line break, where some spreadsheets
// start a new cell.
func HasInnerFormula(s string) bool {
	return strings.ContainsAny(s, ";\t\r\n") && innerFormula.MatchString(s)
}
