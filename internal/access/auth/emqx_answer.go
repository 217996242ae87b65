package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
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

const superuserRules = `[{"name": "superuser", "allow": "both", "topics": ["#", "$SYS/#"]}]`

// rules returns the client's own rules, from is_superuser and acl. It returns nil if the answer gives none.
func (a emqxAnswer) rules() (*acl.Policy, error) {
	own, err := parseACL(a.fields["acl"])
	if err != nil {
		return nil, fmt.Errorf("acl is invalid: %w", err)
	}
	switch string(a.fields["is_superuser"]) {
	case "", "false":
		return own, nil
	case "true":
		return acl.ParseGrant("service", []byte(superuserRules))
	}
	return nil, errors.New("is_superuser is not a boolean")
}

// parseACL translates the field acl. It never skips a rule, because that rule may be a denial.
func parseACL(text json.RawMessage) (*acl.Policy, error) {
	if text == nil || string(text) == "null" {
		return nil, nil
	}
	list, err := parseObjects(text)
	if err != nil {
		return nil, err
	}
	rules := make([]map[string]any, len(list))
	for i, o := range list {
		if rules[i], err = translateRule(o); err != nil {
			return nil, fmt.Errorf("rule %d %w", i+1, err)
		}
	}
	text, _ = json.Marshal(rules) // strings always encode
	return acl.ParseGrant("service", text)
}

var (
	aclActions      = map[string]string{"publish": "publish", "subscribe": "subscribe", "all": "both"}
	aclPlaceholders = strings.NewReplacer("${username}", "%u", "${clientid}", "%c")
)

// translateRule returns a rule of EMQX in the form of acl.ParseGrant.
func translateRule(o object) (map[string]any, error) {
	permission := o.text("permission")
	action := aclActions[o.text("action")]
	var topics []string
	if o["topic"] != nil {
		topics = []string{o.text("topic")}
	} else if err := json.Unmarshal(o["topics"], &topics); err != nil {
		return nil, errors.New("needs topic, or a list in topics")
	}
	switch {
	case permission != "allow" && permission != "deny":
		return nil, errors.New("needs the permission allow or deny")
	case action == "":
		return nil, errors.New("needs the action publish, subscribe or all")
	case len(o) != 3:
		return nil, errors.New("has more keys than permission, action and either topic or topics")
	case slices.ContainsFunc(topics, func(t string) bool { return strings.HasPrefix(t, "eq ") }):
		return nil, errors.New("has a topic that begins with eq")
	}
	for i, t := range topics {
		topics[i] = aclPlaceholders.Replace(t)
		if strings.Contains(t, "%u") || strings.Contains(t, "%c") || placeholder.MatchString(topics[i]) {
			return nil, errors.New("has another placeholder than ${username} and ${clientid}")
		}
	}
	return map[string]any{permission: action, "topics": topics}, nil
}
