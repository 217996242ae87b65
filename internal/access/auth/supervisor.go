package auth

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
)

// Constants for checking logins with Home Assistant's Supervisor. An add-on needs the permission auth_api to use this
// service.
const (
	supervisorProtocol = "home-assistant"
	supervisorURL      = "http://supervisor/auth" // within the machine

	// supervisorNotReady appears in the response of a Supervisor that is still starting. Nothing else distinguishes
	// that response from an older Supervisor's refusal of a password.
	supervisorNotReady = "not ready"

	// The users of Home Assistant have no rules of their own, and their devices use topics of every kind.
	supervisorRules = `[{"name": "user of Home Assistant", "allow": "both", "topics": ["#"]}, {"allow": "subscribe", "topics": ["$SYS/#"]}]`
)

// readSupervisor is readLogin for Home Assistant's Supervisor, which signals a refusal by its HTTP status.
func (s *service) readSupervisor(text []byte, err error) (a answer, keep time.Duration, _ error) {
	status, _ := errors.AsType[statusError](err)
	if status.code == http.StatusBadRequest && strings.Contains(status.body, supervisorNotReady) {
		return a, 0, errors.New("the Supervisor is starting or stopping")
	}
	if status.code == http.StatusUnauthorized || status.code == http.StatusBadRequest { // older versions refuse with 400
		return answer{verdict: no, why: "Home Assistant refused: " + status.Error()}, 0, nil
	}
	if err != nil {
		return a, 0, err
	}
	var d struct{ Result string }
	if err := json.Unmarshal(text, &d); err != nil || d.Result != "ok" {
		return a, 0, errors.New("the answer is not a JSON object with the result ok")
	}
	if err := checkYes(text); err != nil {
		return a, 0, err
	}
	grant, err := acl.ParseGrantWithRoles("service", []byte(supervisorRules), nil)
	return answer{verdict: yes, grant: grant}, s.o.Cache, err
}

// refusalReason returns why a user may not connect even though method accepted the credentials. It returns "" if the
// user may connect.
//
// It applies the stored user's settings, and makes one more check for logins through Home Assistant, which trims names
// and ignores case. A different spelling of a stored or removed user's name is refused. Otherwise a client could log in
// as "Alice" to bypass the settings for "alice".
func (auth *Authenticator) refusalReason(name, method string, c *broker.Client) string {
	s := &auth.stored
	if why := s.refusalReason(name, method, c); why != "" {
		return why
	}
	byHomeAssistant := method == Service && auth.now.Load().o.Service.Protocol == supervisorProtocol
	if !byHomeAssistant || s.Table == nil || s.user(name) != nil {
		return ""
	}
	name = comparableName(name)
	for u := range s.Table.Users { // a linear search is enough for the users of one home
		if strings.EqualFold(comparableName(u.Name), name) {
			return "Home Assistant treats this name as " + quote(u.Name) + ", which is a stored user"
		}
	}
	for removed := range s.Table.RemovedNames {
		if strings.EqualFold(comparableName(removed), name) && s.user(removed) == nil && s.bars(removed, method) {
			return "Home Assistant treats this name as " + quote(removed) + ", a stored user that was removed"
		}
	}
	return ""
}

// longFolds expands the Latin letters that Python's case folding turns into several letters. strings.EqualFold does not
// do that.
var longFolds = strings.NewReplacer("ß", "ss", "ẞ", "ss", "İ", "i\u0307", "ﬀ", "ff", "ﬁ", "fi", "ﬂ", "fl", "ﬃ", "ffi", "ﬄ", "ffl",
	"ﬅ", "st", "ﬆ", "st")

// comparableName normalizes a name so that strings.EqualFold compares it as Home Assistant does. It also trims control
// characters, because Python treats some of them as white space.
func comparableName(name string) string {
	return longFolds.Replace(strings.TrimFunc(name, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }))
}
