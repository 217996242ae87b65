package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// Period contains the parameters that select a period.
type Period struct {
	Back  time.Duration `query:"back" def:"24h" doc:"Start of the period, counted back from now."`
	Until time.Duration `query:"until" def:"0s" doc:"End of the period, counted back from now."`
	From  string        `query:"from" doc:"Start of the period, instead of back: a time such as 2026-12-20T08:00:00Z, or a date (local midnight)."`
	To    string        `query:"to" doc:"End of the period, instead of until, in the same format as from. Without from, back counts from this time."`
}

// Times returns the start and the end of the period.
func (p Period) Times(now time.Time) (from, to time.Time, err error) {
	relative := p.From == "" && p.To == ""
	if (relative && p.Back <= p.Until) || p.Until < 0 || p.Back < 0 {
		return from, to, BadRequest("back: must be longer than until", "for example: back=24h")
	}
	if to, err = ReadTime("to", p.To, now.Add(-p.Until)); err != nil {
		return from, to, err
	}
	if p.To != "" {
		now = to // back counts from there
	}
	if from, err = ReadTime("from", p.From, now.Add(-p.Back)); err != nil {
		return from, to, err
	}
	if !from.Before(to) {
		return from, to, BadRequest("from: the period begins at "+from.Format(time.RFC3339)+" and ends at "+to.Format(time.RFC3339),
			"from must be before to")
	}
	return from, to, nil
}

// ReadTime parses text as a time with a zone or as a date in the local zone. If text is empty, it returns the last
// argument as the default. Error messages use name to identify the request parameter.
func ReadTime(name, text string, otherwise time.Time) (time.Time, error) {
	if text == "" {
		return otherwise, nil
	}
	plain := strings.TrimSpace(text)
	if t, err := time.ParseInLocation(time.DateOnly, plain, time.Local); err == nil {
		return t.UTC(), nil
	}
	if t, ok := setting.ParseTime(plain); ok {
		return t.UTC(), nil
	}
	if i := strings.LastIndex(plain, " "); i >= 0 { // in a query, an unescaped + arrives as a space
		if t, ok := setting.ParseTime(plain[:i] + "+" + plain[i+1:]); ok {
			return t.UTC(), nil
		}
	}
	return time.Time{}, BadRequest(fmt.Sprintf("%s: %.100q is not a time", name, text), "for example: 2026-12-20T08:00:00Z or 2026-12-20")
}

// ReadPastTime is like ReadTime, and refuses a time in the future. It returns the zero time for an empty text.
func ReadPastTime(name, text string) (time.Time, error) {
	const clockSkew = 5 * time.Minute
	at, err := ReadTime(name, text, time.Time{})
	if err == nil && time.Until(at) > clockSkew {
		err = BadRequest(name+": "+at.Format(time.RFC3339)+" is in the future", "for an earlier day, add the date")
	}
	return at, err
}
