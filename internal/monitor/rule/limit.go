package rule

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// The errors of ParseLimit. Each continues a sentence about the text, and does not repeat that text.
var (
	errNoNumber  = errors.New("is not a number")
	errAmbiguous = errors.New("is ambiguous, because its comma may separate thousands or decimals")
)

var thousandsOrDecimals = regexp.MustCompile(`^[-+]?[1-9]\d{0,2},\d{3}$`)

// ParseLimit reads the limit of a rule as people type it and spreadsheets save it: with a decimal point or comma, and
// with a hyphen, a dash or a minus sign.
func ParseLimit(text string) (float64, error) {
	text = strings.NewReplacer("−", "-", "–", "-").Replace(strings.TrimSpace(text))
	if thousandsOrDecimals.MatchString(text) {
		return 0, errAmbiguous
	}
	limit, err := strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64)
	if err != nil || math.IsNaN(limit) || math.IsInf(limit, 0) {
		return 0, errNoNumber
	}
	return limit, nil
}
