package api

import (
	"context"
	"encoding/base64"
	"io"
	"log/slog"
	"net/http"
	"time"
	"unicode/utf8"
)

// Stream is an answer in plain text, which is written piece by piece. Caller.Copy reads it.
type Stream struct {
	Type  string // content type
	Write func(io.Writer) error
	Live  bool // each piece is sent at once

	Header map[string]string // further fields of the header
}

// serve sends the text. An error in the middle breaks the connection, so that the client notices that the text is
// incomplete.
func (x Stream) serve(ctx context.Context, w http.ResponseWriter, log *slog.Logger) {
	w.Header().Set("Content-Type", x.Type)
	for name, value := range x.Header {
		w.Header().Set(name, value)
	}
	out := &streamWriter{request: ctx, to: w, live: x.Live}
	err := x.Write(out)
	switch {
	case err == nil:
		return
	case !out.begun:
		for name := range x.Header {
			w.Header().Del(name)
		}
		Refuse(w, ProblemOf(err))
		return
	case ctx.Err() == nil && !x.Live:
		log.Warn("an answer of the API breaks off", "who", SenderOf(ctx).Name, "err", err)
	}
	panic(http.ErrAbortHandler)
}

// streamWriter writes a streamed response, and renews the deadline of AnswerTime for each write. Writes fail once the
// caller's token is no longer valid.
type streamWriter struct {
	request context.Context
	to      http.ResponseWriter
	live    bool // each piece is sent at once
	begun   bool
}

func (p *streamWriter) Write(b []byte) (int, error) {
	p.begun = true
	if err := checkCredential(p.request); err != nil {
		return 0, err
	}
	c := http.NewResponseController(p.to)
	if err := c.SetWriteDeadline(time.Now().Add(AnswerTime)); err != nil {
		return 0, err
	}
	n, err := p.to.Write(b)
	if err == nil && p.live {
		err = c.Flush()
	}
	return n, err
}

// ExportStream returns the answer of an export in csv or jsonl.
func ExportStream(format string, write func(w io.Writer, asJSON bool) error) Stream {
	if format == "jsonl" {
		return Stream{Type: JSONLines, Write: func(w io.Writer) error { return write(w, true) }}
	}
	return Stream{Type: "text/csv; charset=utf-8", Write: func(w io.Writer) error { return write(w, false) }}
}

// TextOrBase64 returns the beginning of a payload as text if it is UTF-8, and otherwise in base64. size is the length
// of the whole payload.
func TextOrBase64(beginning []byte, size int) (text *string, encoded string) {
	cut := beginning
	for i := 1; i < utf8.UTFMax && len(cut) < size && len(cut) > 0 && !utf8.Valid(cut); i++ { // part of a character
		cut = cut[:len(cut)-1]
	}
	if utf8.Valid(cut) {
		return new(string(cut)), ""
	}
	return nil, base64.StdEncoding.EncodeToString(beginning)
}
