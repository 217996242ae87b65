package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"reflect"
	"strings"
	"syscall"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
)

// Problem is an error response (RFC 9457) with a hint.
type Problem struct {
	Title  string `json:"title"` // text of the status
	Status int    `json:"status"`
	Detail string `json:"detail"`          // what went wrong
	Hint   string `json:"hint,omitempty"`  // what to do
	Field  string `json:"field,omitempty"` // the parameter that is wrong

	// Command is "not sent" or "may have run" if a request has failed. ID is that of its command, if it was published.
	Command string `json:"command,omitempty"`
	ID      string `json:"id,omitempty"`
}

// Error implements error.
func (p Problem) Error() string { return p.Detail }

// Refuse sends a problem.
func Refuse(w http.ResponseWriter, p Problem) {
	p.Title = http.StatusText(p.Status)
	h := w.Header()
	h.Set("Content-Type", "application/problem+json")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // fails only if the client is gone
}

// wrongField returns the name of the parameter that a problem is about, or "". It tries, in order: p.Field; the first
// word of the detail, as in "qos: 3 is not 0, 1 or 2"; and the parameter whose value the detail quotes, if there is
// exactly one.
func (o Operation) wrongField(p Problem, in reflect.Value) string {
	if p.Field != "" || (p.Status != http.StatusBadRequest && p.Status != http.StatusConflict) {
		return p.Field
	}
	word, _, _ := strings.Cut(p.Detail, " ")
	var quoted []string
	for _, x := range o.Params {
		if x.Name == strings.TrimSuffix(word, ":") {
			return x.Name
		}
		v := in.FieldByIndex(x.index)
		if v.Kind() == reflect.String && v.Len() > 0 && strings.Contains(p.Detail, fault.Quote(v.String())) {
			quoted = append(quoted, x.Name)
		}
	}
	if len(quoted) != 1 {
		return ""
	}
	return quoted[0]
}

// BadRequest returns the Problem for an invalid request. If a single request parameter is wrong, the message should
// begin with that parameter's name.
func BadRequest(what, hint string) Problem {
	return Problem{Status: http.StatusBadRequest, Detail: what, Hint: hint}
}

// NotFound returns the problem for something that does not exist.
func NotFound(what, hint string) Problem {
	return Problem{Status: http.StatusNotFound, Detail: what, Hint: hint}
}

const hintNotWritable = "choose a directory that the broker's user and service can write to, " +
	"or use `myelin store backup`, which writes the copy as your user"

// isDiskFull reports whether a file or a store could not be written for lack of room.
func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, broker.ErrQuota)
}

// KnownError gives the status and the hint for an error.
type KnownError struct {
	Err    error
	Status int
	Hint   string
}

// ProblemOf returns the problem for an error. It is the zero value for nil.
func ProblemOf(err error, known ...KnownError) Problem {
	var p Problem
	var wrong *packet.Error
	var long *http.MaxBytesError
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	switch {
	case err == nil, errors.As(err, &p):
		return p
	case errors.As(err, &long):
		detail := fmt.Sprintf("the body exceeds %d bytes", long.Limit)
		return Problem{Status: http.StatusRequestEntityTooLarge, Detail: detail, Hint: "send less at a time"}
	case errors.As(err, &syntax), errors.As(err, &kind), errors.As(err, &wrong),
		strings.HasPrefix(err.Error(), "json: "), errors.Is(err, io.ErrUnexpectedEOF):
		return BadRequest(err.Error(), "")
	}
	p = Problem{Status: http.StatusInternalServerError, Detail: err.Error(), Hint: "the broker's log may say why"}
	for _, x := range append([]KnownError{
		{broker.ErrNoSession, http.StatusNotFound, ""},
		{broker.ErrConnected, http.StatusConflict, "disconnect it first"},
		{broker.ErrInMemory, http.StatusConflict, ""},
		{disk.ErrNotEmpty, http.StatusConflict, "choose a directory that does not exist yet"},
		{fs.ErrPermission, http.StatusUnprocessableEntity, hintNotWritable},
		{syscall.EROFS, http.StatusUnprocessableEntity, hintNotWritable},
		{broker.ErrQuota, http.StatusInsufficientStorage, "a queue or the disk is full"},
		{broker.ErrNotRetained, http.StatusInsufficientStorage, "remove retained messages, or raise the limits in section retain"},
		{broker.ErrClosed, http.StatusServiceUnavailable, ""},
	}, known...) {
		if errors.Is(err, x.Err) {
			p.Status = x.Status
			p.Hint = x.Hint
		}
	}
	return p
}
