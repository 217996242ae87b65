// Package loglimit keeps clients from flooding a log. If a client causes the same line repeatedly, the line is logged
// once, and the number of repeats is logged hourly. Lines about the program itself are always logged, unless the same
// message is repeated very often. Start with Handler.
package loglimit

import (
	"context"
	"log/slog"
)

// Handler passes log lines to another handler, and suppresses repeats.
//
// A line is about a client if it has an attribute "client", "address" or "kid" (the key ID of a client's token). Such a
// line is a repeat if it has the same client, network, message and reason as an earlier line. The reason comes from the
// attributes "code", "why" and "quota" or, if they are missing, from the text of "err".
//
// Debug lines and the audit lines of authenticated callers are never limited. Errors, other audit lines and the
// messages Connected and Disconnected are not limited per client.
type Handler struct {
	next    slog.Handler
	about   subject // from the attributes of WithAttrs
	limiter *limiter
}

// New returns a Handler that passes lines to next. Call Close at the end of the program.
func New(next slog.Handler) *Handler { return &Handler{next: next, limiter: newLimiter()} }

// Close logs how many lines were left out. All later lines are logged.
func (h *Handler) Close() { h.limiter.close() }

// Close closes the Handler of a logger, if it has one.
func Close(log *slog.Logger) {
	if h, ok := log.Handler().(*Handler); ok {
		h.Close()
	}
}

// Wrap returns a logger with a Handler, and a function that closes it. If log already has a Handler, Wrap returns log
// itself, and the function does nothing.
func Wrap(log *slog.Logger) (limited *slog.Logger, end func()) {
	if _, ok := log.Handler().(*Handler); ok {
		return log, func() {}
	}
	h := New(log.Handler())
	return slog.New(h), h.Close
}

const auditMessage = "audit" // contains the address of an operator, who must not be limited like a client

// Log messages that are exempt from the per-client limit, because an operator enables them to see every connection and
// disconnection.
const (
	Connected    = "client connected"
	Disconnected = "client disconnected"
)

// Enabled implements slog.Handler.
func (h *Handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h *Handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level <= slog.LevelDebug || isAuthenticatedAudit(&r) {
		return h.next.Handle(ctx, r)
	}
	var extra slog.Attr
	var ok bool
	about := h.about
	r.Attrs(func(a slog.Attr) bool {
		about.add(a)
		return true
	})
	exempt := r.Message == auditMessage || r.Message == Connected || r.Message == Disconnected
	if about.client && r.Level < slog.LevelError && !exempt {
		extra, ok = h.limiter.client(&about, &r, h.next)
	} else {
		extra, ok = h.limiter.program(&r, h.next)
	}
	if !ok {
		return nil
	}
	if extra.Key != "" {
		r = r.Clone()
		r.AddAttrs(extra)
	}
	return h.next.Handle(ctx, r)
}

// isAuthenticatedAudit reports whether a line records what a known caller has done.
func isAuthenticatedAudit(r *slog.Record) (is bool) {
	if r.Message == auditMessage {
		r.Attrs(func(a slog.Attr) bool {
			is = a.Key == "who" && a.Value.String() != ""
			return !is
		})
	}
	return is
}

// WithAttrs implements slog.Handler.
func (h *Handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	x := *h
	x.next = h.next.WithAttrs(attrs)
	for _, a := range attrs {
		x.about.add(a)
	}
	return &x
}

// WithGroup implements slog.Handler.
func (h *Handler) WithGroup(name string) slog.Handler {
	x := *h
	x.next = h.next.WithGroup(name)
	return &x
}
