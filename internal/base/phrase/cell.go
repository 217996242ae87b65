package phrase

import (
	"regexp"
	"strings"
)

// innerFormula matches where a formula begins if a spreadsheet splits a CSV file at semicolons or tabs. The quotes
// around a cell do not help then, because they are in the middle of what the spreadsheet takes for a cell.
var innerFormula = regexp.MustCompile(`([;\t\r\n])("*[-+=@])`)

// Cell prevents spreadsheets from interpreting a text in a CSV file as a formula.
func Cell(s string) string {
	if HasInnerFormula(s) {
		s = innerFormula.ReplaceAllString(s, "$1'$2")
	}
	if BeginsLikeFormula(s) {
		return "'" + s
	}
	return s
}

// BeginsLikeFormula reports whether a spreadsheet would take a cell for a formula.
func BeginsLikeFormula(s string) bool { return s != "" && strings.Contains("=+-@\t\r", s[:1]) }

// HasInnerFormula reports whether a spreadsheet that does not split at commas would find a formula within a cell.
func HasInnerFormula(s string) bool {
	return strings.ContainsAny(s, ";\t\r\n") && innerFormula.MatchString(s)
}
