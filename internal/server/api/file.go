package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// FileParam is a parameter that holds the bytes of a text file as it was saved. Only Text decodes them, so a file gives
// the same result in every client. A command reads it from a file. It is not logged.
//
// In JSON it is a string, or an object with the field base64, because a string cannot hold every byte.
type FileParam string

type encodedFile struct {
	Base64 []byte `json:"base64"`
}

// String returns only the size.
func (f FileParam) String() string { return fmt.Sprint(len(f), " bytes") }

// MarshalJSON writes a string if that changes no byte.
func (f FileParam) MarshalJSON() ([]byte, error) {
	if utf8.ValidString(string(f)) {
		return json.Marshal(string(f))
	}
	return json.Marshal(encodedFile{[]byte(f)})
}

// UnmarshalJSON reads both forms.
func (f *FileParam) UnmarshalJSON(text []byte) error {
	if !bytes.HasPrefix(text, []byte("{")) {
		return json.Unmarshal(text, (*string)(f))
	}
	var file encodedFile
	if err := json.Unmarshal(text, &file); err != nil {
		return BadRequest("a file is not valid base64: "+err.Error(), "")
	}
	*f = FileParam(file.Base64)
	return nil
}

// Text returns the file in UTF-8, or a Problem that begins with the name of the parameter.
func (f FileParam) Text(name string) ([]byte, error) {
	file := []byte(f)
	if bytes.HasPrefix(file, []byte("\x1f\x8b")) || bytes.HasPrefix(file, []byte("PK\x03\x04")) {
		return nil, BadRequest(name+": it is an archive or a workbook, not a text file",
			"save the table as CSV; docs/start/from-emqx.md explains how to extract users from EMQX without its data export")
	}
	text, err := readable.Text(file)
	if e, ok := errors.AsType[*readable.Encoding](err); ok {
		return nil, BadRequest(e.At(name)+": "+e.Error(), e.Hint())
	}
	return text, err
}
