package auth

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
)

// object is a JSON object in the answer of a service. Errors never quote it, because a service may repeat a password.
type object map[string]json.RawMessage

var (
	errNoObject    = errors.New("the answer is not a JSON object")
	errRepeatedKey = errors.New("a key appears twice in the answer")
	errYesAndNo    = errors.New("the answer says both yes and no")
)

// parseObject parses a JSON object in which no key repeats, in any case.
func parseObject(text []byte) (object, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	if first, _ := d.Token(); first != json.Delim('{') || !json.Valid(text) {
		return nil, errNoObject
	}
	o := object{}
	seen := map[string]bool{}
	for d.More() {
		token, _ := d.Token() // the text is valid
		key, _ := token.(string)
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return nil, errNoObject
		}
		if seen[foldCase(key)] {
			return nil, errRepeatedKey
		}
		seen[foldCase(key)] = true
		o[key] = value
	}
	return o, nil
}

// parseObjects parses a JSON list of objects. Without a list it returns nil.
func parseObjects(text json.RawMessage) ([]object, error) {
	var items []json.RawMessage
	if text != nil && json.Unmarshal(text, &items) != nil {
		return nil, errors.New("the rules in the answer are not a list")
	}
	var all []object
	for _, item := range items {
		o, err := parseObject(item)
		if err != nil {
			return nil, errors.New("a rule in the answer is not an object, or has a key twice")
		}
		all = append(all, o)
	}
	return all, nil
}

// foldCase gives the same result for all keys that package json takes for the same.
func foldCase(key string) string { return strings.ToLower(strings.ToUpper(key)) }

// text returns the value of a key, or "" if it is not a string.
func (o object) text(key string) (value string) {
	_ = json.Unmarshal(o[key], &value) // then it stays empty
	return value
}

// word returns the value of a key as it is written, but without the quotes of a string. It is "" for null.
func (o object) word(key string) string {
	if raw := string(o[key]); raw != "null" && !strings.HasPrefix(raw, `"`) {
		return raw
	}
	return o.text(key)
}

// checkYes returns an error if an answer that says yes can also be read as a no.
func checkYes(text []byte) error {
	o, err := parseObject(text)
	for key, value := range o {
		word := foldCase(o.text(key))
		isFalse := string(value) == "false" || word == "false"
		switch foldCase(key) {
		case "allow", "ok":
			if isFalse {
				return errYesAndNo
			}
		case "result":
			if isFalse || word == "deny" || word == "ignore" {
				return errYesAndNo
			}
		}
	}
	return err
}
