package users

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// DeviceLogin is what a device needs to connect.
type DeviceLogin struct {
	Host      string   `json:"host,omitempty" doc:"Address of the broker. Absent if other machines can reach no listener."`
	Port      int      `json:"port,omitempty" doc:"Absent with the host."`
	TLS       bool     `json:"tls" doc:"The port needs TLS."`
	User      string   `json:"user"`
	Password  string   `json:"password,omitempty" doc:"It is not stored, and cannot be shown again. Absent if it was chosen."`
	Publish   []string `json:"publish" doc:"Filters of the topics to which it may publish. %c is its client identifier."`
	Subscribe []string `json:"subscribe" doc:"Filters of the topics to which it may subscribe."`
	Except    []string `json:"except,omitempty" doc:"Filters of denials that come before some of these."`
	CA        string   `json:"ca,omitempty" doc:"The certificate of the broker's own authority, in PEM. Absent if it has none."`
	Settings  string   `json:"settings" doc:"Text for the device, by its kind."`
	Notes     []string `json:"notes" doc:"What to do with the settings."`
}

// Text returns the answer for a terminal.
func (l DeviceLogin) Text() string {
	var text string
	field := func(name, value string) {
		if value != "" {
			text += fmt.Sprintf("%-10s%s\n", name, value)
		}
	}
	if l.Port != 0 {
		field("host", l.Host)
		field("port", strconv.Itoa(l.Port)+map[bool]string{true: "  (TLS)", false: "  (no TLS)"}[l.TLS])
	}
	field("user", l.User)
	if l.Password != "" {
		field("password", l.Password+"  (it cannot be shown again)")
	}
	field("publish", cmp.Or(strings.Join(l.Publish, "  "), "to no topic"))
	field("subscribe", cmp.Or(strings.Join(l.Subscribe, "  "), "to no topic"))
	field("except", strings.Join(l.Except, "  "))
	text += "\n" + l.PasteText() + "\n" + strings.Join(l.Notes, "\n") + "\n"
	if strings.Contains(text, "myelin-ca.pem") {
		text += "\n" + l.CA
	}
	return text
}

// PasteText returns the settings for a terminal. If they lack the password, it first says so.
func (l DeviceLogin) PasteText() string {
	if l.Password != "" || !strings.Contains(l.Settings, accounts.NoPassword) {
		return l.Settings
	}
	command := "myelin ctl user password " + phrase.Printable(phrase.ShellWord(l.User))
	return "Put the device's password in place of " + accounts.NoPassword + ", or get a new one: " + command + "\n\n" + l.Settings
}

// Login returns the settings that a device needs to connect as the named stored user, except for the password.
func (a *API) Login(name string) (DeviceLogin, error) {
	return editor{Service: a.Accounts, reach: a.Reach}.login(name, "")
}

// login returns the settings that a device needs to connect as the named user.
func (e editor) login(name, password string) (DeviceLogin, error) {
	u := e.Table().User(name)
	if u == nil {
		return DeviceLogin{}, api.NotFound(fmt.Sprintf("the user %q has just been removed", name), "")
	}
	l := accounts.Login{User: name, Password: password, ClientID: u.ClientID, Plain: u.Plain}
	if e.reach != nil {
		l.Reach = e.reach()
	}
	kind, err := accounts.FindKind(cmp.Or(u.Kind, "other"))
	if err != nil {
		return DeviceLogin{}, err
	}
	s := kind.Settings(l)
	topics := e.TopicsOf(u)
	answer := DeviceLogin{
		Host: s.Host, Port: s.Port, TLS: s.TLS, User: name, Password: password, CA: l.CA, Settings: s.Text,
		Publish: append([]string{}, topics.Publish...), Subscribe: append([]string{}, topics.Subscribe...), Except: topics.Except,
		Notes: append([]string{}, s.Notes...),
	}
	if len(u.Roles) == 0 {
		answer.Notes = append(answer.Notes, "The user has no role yet, so it may only do what the file of access rules allows.")
	}
	if strings.ContainsAny(name, "+#/") {
		answer.Notes = append(answer.Notes, "A name with +, # or / cannot be a level of a topic, so rules with %u allow it nothing. "+
			"`myelin ctl user allow` gives it topics.")
	}
	return answer, nil
}
