package api

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// Stream is an answer in plain text, which is written piece by piece. Caller.Copy reads it.
type Stream struct {
	Type  string // content type
	write func(io.Writer) error
	live  bool // each piece is sent at once

	incomplete string // see incompleteHeader
}

// serve sends the text. An error in the middle breaks the connection, so that the client notices that the text is
// incomplete.
func (x Stream) serve(ctx context.Context, w http.ResponseWriter) {
	w.Header().Set("Content-Type", x.Type)
	if x.incomplete != "" {
		w.Header().Set(incompleteHeader, x.incomplete)
	}
	if x.write(streamWriter{ctx, w, x.live}) != nil {
		panic(http.ErrAbortHandler)
	}
}

// streamWriter gives each piece of an answer the time that other answers have as a whole. It sends nothing after the
// caller's token has ended.
type streamWriter struct {
	request context.Context
	to      http.ResponseWriter
	live    bool // each piece is sent at once
}

func (p streamWriter) Write(b []byte) (int, error) {
	if err := checkCredential(p.request); err != nil {
		return 0, err
	}
	c := http.NewResponseController(p.to)
	if err := c.SetWriteDeadline(time.Now().Add(answerTime)); err != nil {
		return 0, err
	}
	n, err := p.to.Write(b)
	if err == nil && p.live {
		err = c.Flush()
	}
	return n, err
}

type exportIn struct {
	period
	Failed bool   `query:"failed" doc:"Only those that failed."`
	Format string `query:"format" def:"csv" enum:"csv,jsonl" doc:"csv: a table with times in milliseconds; jsonl: one object per line with all fields and times in nanoseconds."`
}

func export(ctx context.Context, m Monitoring, in *exportIn) (Stream, error) {
	q, err := in.query(m)
	if err != nil {
		return Stream{}, err
	}
	q.Failed = in.Failed
	return exportStream(in.Format, func(w io.Writer, asJSON bool) error {
		return m.History.Export(ctx, w, series.Export{Query: q, JSON: asJSON})
	}), nil
}

// exportStream returns the answer of an export in csv or jsonl.
func exportStream(format string, write func(w io.Writer, asJSON bool) error) Stream {
	if format == "jsonl" {
		return Stream{Type: jsonLines, write: func(w io.Writer) error { return write(w, true) }}
	}
	return Stream{Type: "text/csv; charset=utf-8", write: func(w io.Writer) error { return write(w, false) }}
}
