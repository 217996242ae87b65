package auth

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
)

// emqxAnswer is a yes or a no in the protocol emqx.
type emqxAnswer struct {
	status int
	result string // allow, deny or ignore; "": a refusal by the status alone
	fields object
}

// String describes the answer for the log.
func (a emqxAnswer) String() string {
	if a.result == "" {
		return fmt.Sprintf("status %d without a result", a.status)
	}
	return fmt.Sprintf("status %d, result %s", a.status, a.result)
}

// parseEMQX reads the result of httpRequests.do. Whatever is neither yes nor no is an error.
func parseEMQX(text []byte, err error) (emqxAnswer, error) {
	status := http.StatusOK
	if e, ok := errors.AsType[statusError](err); ok {
		status = e.code
		text = []byte(e.body)
	} else if err != nil {
		return emqxAnswer{}, err
	}
	text = formAsJSON(text)
	fields, err := parseObject(text)
	result := fields.text("result")
	isRefusal := status == http.StatusUnauthorized || status == http.StatusForbidden
	switch {
	case status == http.StatusNoContent && len(text) == 0:
		return emqxAnswer{status: status, result: "allow"}, nil
	case status/100 == 4 && status != http.StatusTooManyRequests && result == "deny":
	case isRefusal && result != "allow" && err != errRepeatedKey:
		return emqxAnswer{status: status}, nil
	case status != http.StatusOK:
		return emqxAnswer{}, fmt.Errorf("status %d", status)
	case result == "allow":
		err = checkYes(text)
	case err == nil && result != "deny" && result != "ignore":
		err = errors.New("the result is not allow, deny or ignore")
	}
	if err != nil {
		return emqxAnswer{}, fmt.Errorf("status %d, but %w", status, err)
	}
	return emqxAnswer{status, result, fields}, nil
}

// maxExpireAt is in the year 5138. As milliseconds it is in 1973, so any later time in that unit exceeds it.
const maxExpireAt = 1e11

// expiry returns the time in expire_at, or the zero time if the answer has none.
func (a emqxAnswer) expiry(now time.Time) (time.Time, error) {
	text := a.fields["expire_at"]
	if text == nil || string(text) == "null" {
		return time.Time{}, nil
	}
	var seconds float64
	if err := json.Unmarshal(text, &seconds); err != nil || seconds > maxExpireAt {
		return time.Time{}, errors.New("expire_at is not a number of Unix seconds")
	}
	if seconds < float64(now.Unix()+1) {
		return time.Time{}, errors.New("expire_at is in the past")
	}
	return time.Unix(int64(seconds), 0), nil
}

// rules returns the client's own rules, from is_superuser and acl. It returns nil if the answer gives none.
func (a emqxAnswer) rules() (*acl.Policy, error) {
	superuser := a.fields.word("is_superuser")
	if n, _ := strconv.Atoi(superuser); n > 0 || superuser == "true" { // EMQX takes every other value for false
		return acl.Superuser(), nil
	}
	own, err := parseACL(a.fields["acl"])
	if err != nil {
		return nil, fmt.Errorf("acl is invalid: %w", err)
	}
	return own, nil
}

// formAsJSON converts an answer that is a form with a result. It returns any other text unchanged.
func formAsJSON(text []byte) []byte {
	if bytes.ContainsAny(text, `{"<`) { // JSON and pages may quote a form
		return text
	}
	form, err := url.ParseQuery(string(text))
	if err != nil || !form.Has("result") {
		return text
	}
	fields := map[string]string{}
	for key, values := range form {
		if len(values) > 1 {
			return text
		}
		fields[key] = values[0]
	}
	text, _ = json.Marshal(fields) // strings always encode
	return text
}
