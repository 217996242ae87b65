package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// StoredProbe is a probe that comes from the API, and in JSON its stored form. It has only settings that read no file
// and no environment variable, so a new field of probe.Check stays closed until it is added here.
type StoredProbe struct {
	Name      string        `json:"name"`
	Kind      string        `json:"kind"`
	Target    string        `json:"target,omitempty"` // empty: the broker in this program
	Interval  time.Duration `json:"interval,omitempty"`
	Publish   string        `json:"publish,omitempty"`
	Subscribe string        `json:"subscribe,omitempty"`
	Message   string        `json:"message,omitempty"`
	Retained  bool          `json:"retained,omitempty"`
	Silent    time.Duration `json:"silent,omitempty"`
	Device    string        `json:"device,omitempty"` // see probe.Options.OneDevice
	Username  string        `json:"username,omitempty"`
	Password  string        `json:"password,omitempty"`
	Insecure  bool          `json:"insecure,omitempty"`
}

// storedKinds returns the kinds that a StoredProbe can have.
func storedKinds() []string {
	return append(AddressKinds(), "subscribe", "request", "tls", "silence", "online")
}

// Broker is how probes reach the broker in this program. The login is never sent elsewhere.
type Broker struct {
	Target, Username, Password string
	// Sight answers the watch of the device with this id, which may be gone for as long as limit. It may be nil.
	Sight func(ctx context.Context, id string, limit time.Duration) (probe.Sighting, error)
}

// WatchPrefix begins the name of a watch. The name of a stored user follows, or the id of another device.
const WatchPrefix = "device "

// Watches returns the id of a device if the probe is its watch, and otherwise "".
func (p StoredProbe) Watches() string {
	if p.Target != "" || p.Device == "" || (p.Kind != "online" && p.Kind != "silence") {
		return ""
	}
	switch p.Name {
	case WatchPrefix + p.Device:
		return "user:" + p.Device
	case WatchPrefix + "client:" + p.Device, WatchPrefix + "zigbee:" + p.Device:
		return strings.TrimPrefix(p.Name, WatchPrefix)
	}
	return ""
}

// storedProbe compiles a probe. The defaults of the file do not apply, because they may have its passwords.
func (c *Config) storedProbe(p StoredProbe, own Broker) (*entry, error) {
	if err := cmp.Or(c.checkStored(p.Name), checkRemote("target", p.Target)); err != nil {
		return nil, err
	}
	if !slices.Contains(storedKinds(), p.Kind) {
		return nil, fault.New("kind: a stored probe cannot be "+fault.Quote(p.Kind), "use one of "+strings.Join(storedKinds(), ", "))
	}
	o := probe.Options{Discreet: p.Target != "", OneDevice: p.Device}
	if id := p.Watches(); id != "" && own.Sight != nil {
		o.Sight = func(ctx context.Context) (probe.Sighting, error) { return own.Sight(ctx, id, p.Silent) }
		own.Target = cmp.Or(own.Target, "tcp://localhost") // a watch only shows it
	}
	if p.Target == "" {
		if own.Target == "" {
			return nil, fault.New("target: each listener of this broker needs a login or a certificate", "give its address and a login")
		}
		p.Target = own.Target
		p.Insecure = true
		if p.Username+p.Password == "" {
			p.Username = own.Username
			p.Password = own.Password
		}
	}
	if p.Password != "" {
		o.Password = []byte(p.Password)
	}
	e := &entry{timing: timing{Interval: p.Interval}, Check: probe.Check{
		Name: p.Name, Kind: p.Kind, Target: p.Target, Publish: p.Publish, Subscribe: p.Subscribe, Message: p.Message,
		Retained: p.Retained, Silent: p.Silent, Username: p.Username, Insecure: p.Insecure,
	}}
	if p.Device != "" {
		e.Devices = []string{p.Device}
	}
	if c.Agents != nil { // they have only the file
		e.Locations = []string{c.Location}
	}
	r := &reader{c: c}
	e = r.compile(&yaml.Node{}, e, o, fmt.Sprintf("%#v", p))
	for i, f := range r.faults { // a fault begins with its setting; only a file needs the name of the probe
		if rest, ok := strings.CutPrefix(f.What, p.Name+": interval: "); ok {
			r.faults[i].What = "interval: " + rest
		}
	}
	return e, r.faults.Err()
}

// Receiver comes from the API, and in JSON it is the stored form. Like StoredProbe it has only settings
// that are safe. Which of them apply depends on the kind.
type Receiver struct {
	Name     string   `json:"name"`
	Kind     string   `json:"kind"`
	URL      string   `json:"url,omitempty"`    // for email: host:port
	Secret   string   `json:"secret,omitempty"` // token, key or password
	Username string   `json:"username,omitempty"`
	From     string   `json:"from,omitempty"`
	To       []string `json:"to,omitempty"`
	Chat     string   `json:"chat,omitempty"`
}

// Server returns the host and port to which the receiver sends. The rest of its URL may be secret.
func (x Receiver) Server() string {
	if x.Kind == "email" {
		return x.URL
	}
	if u, err := url.Parse(x.URL); err == nil {
		return u.Host
	}
	return ""
}

// receiver opens a receiver.
func (c *Config) receiver(x Receiver) (alert.Route, error) {
	if err := c.checkStored(x.Name); err != nil {
		return alert.Route{}, err
	}
	address := secret.Value{Text: x.URL}
	password := secret.Value{Text: x.Secret}
	var kind notifierConfig
	var err error
	switch x.Kind {
	case "webhook":
		kind = alert.Webhook{URL: address, Secret: password}
	case "slack":
		kind = alert.Slack{URL: address}
	case "ntfy":
		kind = alert.Ntfy{URL: address, Token: password}
	case "telegram":
		kind = alert.Telegram{URL: x.URL, Token: password, Chat: x.Chat}
	case "home_assistant":
		kind = alert.HomeAssistant{URL: address, Token: password}
	case "pagerduty":
		kind = alert.PagerDuty{URL: x.URL, Key: password}
	case "alertmanager":
		kind = alert.Alertmanager{URL: address}
	case "email":
		kind = alert.Email{Server: x.URL, From: x.From, To: x.To, Username: x.Username, Password: password}
		if strings.ContainsAny(x.URL, "@/") {
			err = errors.New("url: write only host:port, such as mail.example:587")
		}
	case "mqtt":
		kind, err = alert.MQTT{URL: x.URL, Username: x.Username, Password: password}, checkRemote("url", x.URL)
	default:
		err = errors.New("kind: a stored receiver cannot be " + fault.Quote(x.Kind))
	}
	route := alert.Route{Grouping: c.grouping, Discreet: true}
	if err == nil {
		route.Way, err = kind.Open(secret.Place{})
	}
	return route, err
}

// maxName limits the characters in the name of a stored probe or receiver.
const maxName = 100

// checkStored returns why the monitor cannot have a stored probe or receiver of this name.
func (c *Config) checkStored(name string) error {
	odd := func(r rune) bool { return !unicode.IsPrint(r) || r == '*' } // in rules, * stands for any text
	switch {
	case c.Hub != nil:
		return fault.New("this monitor is an agent, and its hub sends the alerts", "write it into the monitor's file")
	case name == "" || name != strings.TrimSpace(name) || utf8.RuneCountInString(name) > maxName || strings.ContainsFunc(name, odd):
		return fault.New("name: "+fault.Quote(name)+" is not possible",
			fmt.Sprintf("use 1 to %d printable characters, without * and without spaces at the ends", maxName))
	}
	return nil
}

// checkRemote is dial.CheckRemote for an address that may be empty.
func checkRemote(field, address string) error {
	if address == "" {
		return nil
	}
	return dial.CheckRemote(field, address, "monitor")
}
