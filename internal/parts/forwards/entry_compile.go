package forwards

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
)

// compiled is a validated Entry that is ready to run.
type compiled struct {
	spec    forward.Spec
	sinks   []sink.Config // itself, unless it is a bridge
	copiers []sink.Copier // itself, if it is a publish sink
	try     func(context.Context) (passed []string, _ error)
}

// keysOf returns the API fields that are allowed for an entry of e's kind. The map gives each field's name in the
// configuration file, or "" if the field needs special handling.
func keysOf(e *Entry) map[string]string {
	const (
		all     = "name=name kind except=except max_age=max_age max_queued=max_queued "
		sinks   = "topics=topics where=where time=time time_zone=time_zone each=each content=data "
		withTLS = "ca cert key server_name insecure "
	)
	own := map[string]string{
		"bridge": withTLS + "address=url username=username client_id=client_id version=version retain=retain " +
			"password topics fetch prefix qos",
		"influxdb": sinks + withTLS + "tags=tags texts=texts address=.url org=.org bucket=.bucket database=.database " +
			"measurement=.measurement username=.username password=.password",
		"postgres": sinks + withTLS + "address=.url password=.password table=.table columns=.columns " +
			"update_by=.update_by ignore_duplicates=.ignore_duplicates",
		"http":       sinks + withTLS + "webhook=.url fields=.json batch=.batch authorization headers",
		"prometheus": sinks + "tags=tags",
		"publish":    sinks + "new_topic=.topic qos=.qos retain=.retain",
	}[e.Kind]
	keys := map[string]string{}
	for pair := range strings.FieldsSeq(all + strings.ReplaceAll(own, "=.", "="+e.Kind+".")) {
		field, key, _ := strings.Cut(pair, "=")
		keys[field] = key
	}
	if e.Kind == "influxdb" && (e.Org+e.Bucket != "" || e.Username == "") {
		keys["password"] = "influxdb.token"
	}
	return keys
}

// compile validates an entry and prepares its forward, without connecting. An error about a field begins with the
// field's name.
func (s *Service) compile(e *Entry) (c compiled, _ error) {
	keys := keysOf(e)
	document, err := asInFile(e, keys)
	if err != nil {
		return c, err
	}
	pasted, err := e.pastedTLS()
	if err != nil {
		return c, err
	}
	if e.Kind == "bridge" {
		c, err = s.compileBridge(e, document, pasted)
	} else {
		c, err = s.compileSink(e, document, pasted)
	}
	if err != nil {
		return c, byField(fault.Of(err)[0], keys)
	}
	c.spec.Settings = *e
	c.spec.Stored = true
	return c, nil
}

// asInFile returns the keys and values that the entry would have in the file.
func asInFile(e *Entry, keys map[string]string) (map[string]any, error) {
	fields := fieldsOf(e)
	document := map[string]any{}
	section := map[string]any{}
	for _, field := range slices.Sorted(maps.Keys(fields)) {
		value := fields[field]
		key, known := keys[field]
		if !known && field == "address" && keys["webhook"] != "" {
			return nil, fault.New("address: the URL of a webhook is a secret", "give it as webhook, or in a file with --webhook-file")
		}
		if !known {
			return nil, fmt.Errorf("%s: kind %s does not support this setting", field, fault.Quote(e.Kind))
		}
		if lines, has := map[string][]string{"tags": e.Tags, "texts": e.Texts, "columns": e.Columns, "fields": e.Fields}[field]; has {
			named, ok := splitAll(lines, "=")
			if !ok {
				return nil, fault.New(field+": expected NAME=EXPRESSION, with unique names", "for example watts=payload.power")
			}
			value = named
		}
		if inner, found := strings.CutPrefix(key, e.Kind+"."); found {
			section[inner] = value
		} else if key != "" {
			document[key] = value
		}
	}
	if e.Kind != "bridge" {
		document[e.Kind] = section
	}
	return document, nil
}

// splitAll splits each line into a name and a value at separator. ok is false if a name or a value is empty, or if a
// name is repeated.
func splitAll(lines []string, separator string) (_ map[string]string, ok bool) {
	all := map[string]string{}
	for _, line := range lines {
		name, value, _ := strings.Cut(line, separator)
		name = strings.TrimSpace(name)
		value = strings.TrimSpace(value)
		if name == "" || value == "" || all[name] != "" {
			return nil, false
		}
		all[name] = value
	}
	return all, true
}

// byField rewrites a fault so that it names the API field instead of the configuration file's key.
func byField(f fault.Fault, keys map[string]string) error {
	path, what, _ := strings.Cut(f.What, ": ")
	fields := map[string]string{"out": "topics", "both": "topics", "in": "fetch"}
	for field, key := range keys {
		fields[key] = field
	}
	for key, field := range fields {
		if inner, found := strings.CutPrefix(path, key+"."); found && key != "" {
			return fault.New(field+": "+inner+": "+what, f.Hint)
		}
	}
	if path != "" && fields[path] != "" {
		return fault.New(fields[path]+": "+what, f.Hint)
	}
	return fault.New(f.What, f.Hint)
}

// pastedTLS builds a TLS configuration from the PEM texts in an entry. Its errors never quote these texts.
func (e *Entry) pastedTLS() (*tls.Config, error) {
	const hint = "paste the text from -----BEGIN to the end of the file"
	c := &tls.Config{ServerName: e.ServerName, InsecureSkipVerify: e.Insecure, MinVersion: tls.VersionTLS12}
	if strings.Contains(string(e.CA+e.Cert), "PRIVATE KEY") { // these two are shown
		return nil, fault.New("key: a certificate's text contains a private key", "give the key separately")
	}
	if e.CA != "" {
		c.RootCAs = x509.NewCertPool()
		ok := c.RootCAs.AppendCertsFromPEM([]byte(e.CA))
		if !ok {
			return nil, fault.New("ca: no certificate found", hint)
		}
	}
	switch {
	case e.Cert == "" && e.Key == "":
		return c, nil
	case !strings.Contains(string(e.Cert), "-----BEGIN CERTIFICATE-----"):
		return nil, fault.New("cert: no certificate found", hint)
	}
	own, err := tls.X509KeyPair([]byte(e.Cert), []byte(e.Key))
	if err != nil {
		return nil, fault.New("key: not the certificate's unencrypted private key", hint)
	}
	c.Certificates = []tls.Certificate{own}
	return c, nil
}

// header returns a webhook's headers by name. ok is false if a line is malformed or a name is repeated.
func (e *Entry) header() (_ map[string]string, ok bool) {
	lines := slices.DeleteFunc(strings.Split(string(e.Headers), "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
	if e.Authorization != "" {
		lines = append(lines, "Authorization: "+string(e.Authorization))
	}
	return splitAll(lines, ":")
}

func (s *Service) compileSink(e *Entry, document map[string]any, pasted *tls.Config) (compiled, error) {
	header, ok := e.header()
	if !ok {
		return compiled{}, fault.New("headers: expected lines of NAME: VALUE, with unique names", "for example X-Api-Key: 1234")
	}
	if section, _ := document["http"].(map[string]any); section != nil {
		section["header"] = header
	}
	var entry yaml.Node
	if err := entry.Encode(document); err != nil {
		return compiled{}, errUnwritable
	}
	c, err := sink.ReadStored(&entry, pasted, s.Broker)
	if err != nil {
		return compiled{}, err
	}
	sinks := []sink.Config{c}
	try := func(ctx context.Context) ([]string, error) { return sink.Try(ctx, c) }
	return compiled{sink.Specs(sinks, nil, &s.values)[0], sinks, sink.Copiers(sinks), try}, nil
}

var errUnwritable = errors.New("a setting contains text that YAML cannot represent")

func (s *Service) compileBridge(e *Entry, document map[string]any, pasted *tls.Config) (compiled, error) {
	if err := checkBridge(e); err != nil {
		return compiled{}, err
	}
	maps.Copy(document, rulesOf(e))
	var list yaml.Node
	if err := list.Encode([]any{document}); err != nil {
		return compiled{}, errUnwritable
	}
	var reader bridgeReader
	reader.read(&list)
	if reader.faults != nil {
		return compiled{}, reader.faults
	}
	var password []byte
	if e.Password != "" {
		password = []byte(e.Password)
	}
	settings := reader.bridges[0].Settings
	env := bridgeEnvironment(s, s.Started, func() ([]byte, *tls.Config, error) { return password, pasted, nil })
	try := func(ctx context.Context) ([]string, error) { return bridge.Try(ctx, settings, env) }
	return compiled{spec: bridge.New(settings, env).Spec(), try: try}, nil
}

// checkBridge applies the extra restrictions on stored bridges. It also repeats some checks of the configuration
// reader, because that reader's errors use the setting names of the file, which would confuse a user of the API.
func checkBridge(e *Entry) error {
	wrong := dial.CheckRemote("address", string(e.Address), "broker")
	switch {
	case strings.Contains(string(e.Address), "?"): // first, so that no error quotes a secret
		return fault.New("address: must not contain a query", "give the user name and the password separately")
	case wrong != nil:
		return wrong
	case len(e.Topics)+len(e.Fetch) == 0:
		return fault.New("topics: the bridge has nothing to send or fetch", "add a filter, such as home/#")
	case strings.ContainsAny(e.Prefix, "+#"):
		return fault.New("prefix: must not contain a wildcard", "for example sites/oslo/")
	case !slices.Contains([]string{"", "0", "1", "2"}, e.QoS):
		return fault.New("qos: "+fault.Quote(e.QoS)+" is not a valid QoS", "write 0, 1 or 2")
	case len(e.Password) > 65535:
		return errors.New("password: longer than 65,535 bytes")
	case e.CA+e.Cert == "" && e.ServerName == "" && !e.Insecure:
		return nil
	}
	if err := bridge.CheckUsesTLS([]string{string(e.Address)}); err != nil {
		return fmt.Errorf("address: %w", err)
	}
	return nil
}

// rulesOf converts the topics of a stored bridge into the rule lists `out`, `in` and `both` of the configuration file.
func rulesOf(e *Entry) map[string]any {
	lists := map[string]any{}
	add := func(key, filter string) {
		rule := map[string]string{"local": filter, "remote": e.Prefix + filter}
		if e.QoS != "" {
			rule["qos"] = e.QoS
		}
		rules, _ := lists[key].([]any)
		lists[key] = append(rules, rule)
	}
	for _, filter := range e.Topics {
		add(map[bool]string{false: "out", true: "both"}[slices.Contains(e.Fetch, filter)], filter)
	}
	for _, filter := range e.Fetch {
		if !slices.Contains(e.Topics, filter) {
			add("in", filter)
		}
	}
	return lists
}

// forPreview returns a copy of e with placeholders for its name, address and login. They do not affect the messages, so
// a preview works before they are filled in.
func forPreview(e Entry) *Entry {
	e.Name = "preview"
	e.Secrets = Secrets{Webhook: e.Webhook}
	e.Username = ""
	e.CA = ""
	e.Cert = ""
	e.ServerName = ""
	e.Insecure = false
	e.Address = map[string]address{"bridge": "mqtt://server", "influxdb": "http://server", "postgres": "postgres://user@server"}[e.Kind]
	switch e.Kind {
	case "influxdb":
		e.Org = ""
		e.Bucket = ""
		e.Database = "preview"
	case "http":
		e.Webhook = cmp.Or(e.Webhook, "https://webhook.example")
	}
	return &e
}
