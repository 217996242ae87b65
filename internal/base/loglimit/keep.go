package loglimit

import (
	"log/slog"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// maxKept is the maximum length of a stored text, because clients may choose some of them.
const maxKept = 256

// keep copies a line, so that it does not reference other objects.
func keep(r *slog.Record) slog.Record {
	attrs := make([]slog.Attr, 0, r.NumAttrs())
	r.Attrs(func(a slog.Attr) bool {
		v := a.Value.Resolve()
		if _, failed := v.Any().(error); failed || v.Kind() == slog.KindString {
			v = slog.StringValue(strings.Clone(phrase.Shorten(text(v), maxKept)))
		}
		attrs = append(attrs, slog.Attr{Key: a.Key, Value: v})
		return true
	})
	k := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	k.AddAttrs(attrs...)
	return k
}
