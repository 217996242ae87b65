package loglimit

import (
	"log/slog"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// maxKept limits the length of stored attribute values, because clients control some of them.
const maxKept = 256

// keep copies a log record for long-term storage. It shortens and clones strings and errors, so that they do not keep
// other memory alive.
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
