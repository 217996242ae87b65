package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

// emqxProtocol is the protocol of services that were written for EMQX 5.
const emqxProtocol = "emqx"

const formType = "application/x-www-form-urlencoded"

// Template is the body of a request: names with texts, which may contain placeholders such as ${username}.
type Template map[string]string

var (
	placeholder = regexp.MustCompile(`\$\{[^}]*\}?`)

	loginPlaceholders = strings.Fields("${username} ${clientid} ${peerhost} ${cert_common_name} ${password}")
	topicPlaceholders = strings.Fields("${username} ${clientid} ${peerhost} ${cert_common_name} " +
		"${topic} ${action} ${access} ${qos} ${retain}")
)

// encode returns the body, in the form that the header names. A value is never searched for placeholders itself.
func (t Template) encode(header, values map[string]string) []byte {
	fields := map[string]string{}
	for name, text := range t {
		fields[name] = placeholder.ReplaceAllStringFunc(text, func(p string) string { return values[p] })
	}
	if mediaType(header["Content-Type"]) != formType {
		body, _ := json.Marshal(fields) // strings always encode
		return body
	}
	form := url.Values{}
	for name, value := range fields {
		form.Set(name, value)
	}
	return []byte(form.Encode())
}

func mediaType(contentType string) string {
	name, _, _ := mime.ParseMediaType(contentType) // an invalid one has no name
	return name
}

// check reports the placeholders that are not among the known ones. key is the template's setting.
func (t Template) check(key string, known []string) error {
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(t)) {
		field := key + ": " + fault.Quote(name)
		if placeholder.MatchString(name) {
			faults = append(faults, fault.New(field+" has a placeholder in its name", "only values can have placeholders"))
		}
		if slices.ContainsFunc(placeholder.FindAllString(t[name], -1), func(p string) bool { return !slices.Contains(known, p) }) {
			faults = append(faults, fault.New(field+" has an unknown placeholder", "there are "+strings.Join(known, ", ")))
		}
	}
	return errors.Join(faults...)
}

// check reports the settings that do not fit the protocol.
func (o *ServiceOptions) check() error {
	values := slices.Collect(maps.Values(o.TopicBody))
	namesTopic := slices.ContainsFunc(values, func(s string) bool { return strings.Contains(s, "${topic}") })
	switch {
	case o.Protocol != emqxProtocol && len(o.TopicURL)+len(o.Body)+len(o.TopicBody)+len(o.Header) > 0:
		return fault.New("auth_http: body, header, topic_url and topic_body need the protocol emqx", "write `protocol: emqx`")
	case o.Protocol != emqxProtocol:
		return nil
	case placeholder.MatchString(o.URL) || placeholder.MatchString(o.TopicURL):
		return fault.New("auth_http: a URL cannot have a placeholder", "put the value into body or topic_body")
	case len(o.Body) == 0:
		return fault.New("auth_http: the protocol emqx needs body", `write one such as {username: "${username}", password: "${password}"}`)
	case o.TopicURL == "" && len(o.TopicBody) > 0:
		return fault.New("auth_http.topic_body needs topic_url", "set it to the URL that authorizes topics")
	case o.TopicURL != "" && !namesTopic:
		return fault.New("auth_http.topic_url needs a topic_body with ${topic}",
			`write one such as {username: "${username}", topic: "${topic}", action: "${action}"}`)
	}
	return errors.Join(o.Body.check("auth_http.body", loginPlaceholders), o.TopicBody.check("auth_http.topic_body", topicPlaceholders))
}

// addHeader adds a field of ServiceOptions.Header to the header of the requests. Errors never quote its value.
func addHeader(header map[string]string, name string, v secret.Value) error {
	field := "auth_http.header: " + fault.Quote(name)
	name = http.CanonicalHeaderKey(name)
	_, twice := header[name]
	value, err := secret.Place{Getenv: func(string) string { return v.Text }}.Find(v)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", field, err)
	case twice:
		return fault.New(field+" is set twice", "names ignore case, and token_file sets Authorization")
	case name == "Host":
		return fault.New(field+" cannot be set", "put the host in the URL")
	case v.Env == "" && placeholder.MatchString(v.Text):
		return fault.New(field+" cannot have a placeholder", "put the value into body or topic_body")
	case !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value):
		return fault.New(field+" contains a line break or another invalid character", "a secret must be a single line")
	case name == "Content-Type" && mediaType(value) != formType && mediaType(value) != "application/json":
		return fault.New(field+" names neither JSON nor a form", "write application/json or "+formType)
	}
	header[name] = value
	return nil
}
