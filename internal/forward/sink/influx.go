package sink

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

type influxSettings struct {
	// URL is the URL of the server, without `/write`.
	URL string `key:"url"`
	// Measurement is the name of the measurement. The default is `mqtt`.
	Measurement string `key:"measurement"`
	// Database, Username and Password are for InfluxDB 1 and VictoriaMetrics. Only the database is required, and the
	// password is a secret.
	Database string       `key:"database"`
	Username string       `key:"username"`
	Password secret.Value `key:"password"`
	// Org, Bucket and Token are for InfluxDB 2. InfluxDB 3 takes `database` and `token`. The token is a secret.
	Org    string       `key:"org"`
	Bucket string       `key:"bucket"`
	Token  secret.Value `key:"token"`
	webTLS
}

var measurementName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

func newInflux(s *sink) destination {
	c := s.InfluxDB
	none := secret.Value{}
	const versions = "version 1 and VictoriaMetrics need database, and perhaps username and password; " +
		"version 2 needs org, bucket and token; version 3 needs database and token"
	lines := lineWriter{measurement: cmp.Or(c.Measurement, "mqtt"), own: s.tags.names, texts: s.texts.names}
	lines.tags = slices.Compact(slices.Sorted(slices.Values(slices.Concat([]string{"topic"}, s.names, s.tags.names))))
	for _, name := range s.texts.names {
		if name == "" || name == "time" || slices.Contains(lines.tags, name) {
			s.wrong("texts."+name, "the name is empty, or is already used by a tag or the time", "choose another name")
		}
	}
	if !measurementName.MatchString(lines.measurement) {
		s.wrong("influxdb.measurement", "contains characters other than letters, digits and ._-", "the topic and its named levels are tags")
	}
	hasLogin := c.Username != "" || c.Password != none
	hasToken := c.Token != none
	hasV2 := c.Org != "" || c.Bucket != ""
	completeV2 := c.Org != "" && c.Bucket != "" && hasToken
	switch {
	case hasV2 && c.Database != "", hasLogin && (hasV2 || hasToken):
		s.wrong("influxdb", "mixes the settings of two versions", versions)
	case s.stored && hasV2 && !hasToken:
		s.wrong("influxdb.token", "InfluxDB 2 needs a token", "`myelin ctl` reads it from --password-file")
	case hasV2 && !completeV2, !hasV2 && c.Database == "":
		s.wrong("influxdb", "a setting is missing", versions)
	case c.Password != none && c.Username == "":
		s.wrong("influxdb.password", "username is missing", versions)
	}
	u, err := webURL(c.URL)
	if err == nil && (u.RawQuery != "" || u.Fragment != "") {
		err = errors.New("must not contain a query")
	}
	if err != nil {
		s.wrong("influxdb.url", err.Error(), "write the server's address, such as http://localhost:8086; "+versions)
		return destination{}
	}
	to := u.JoinPath("write")
	query := url.Values{"db": {c.Database}}
	hints := map[int]string{
		http.StatusUnauthorized: "check username and password; version 3 needs token instead",
		http.StatusForbidden:    "this user must be allowed to write to the database",
		http.StatusNotFound:     "create the database (CREATE DATABASE), and check that url has no /write at its end",
	}
	if hasToken { // version 3 has this route, too, and takes the bucket for its database
		to = u.JoinPath("api/v2/write")
		query = url.Values{"bucket": {cmp.Or(c.Bucket, c.Database)}}
		if hasV2 {
			query.Set("org", c.Org)
		}
		hints = map[int]string{
			http.StatusUnauthorized: "check the token",
			http.StatusForbidden:    "the token must be allowed to write to the bucket or database",
			http.StatusNotFound:     "check the names, and that url has no /api/v2 at its end; " + versions,
		}
	}
	to.RawQuery = query.Encode()
	return destination{
		arrange: s.placePoints,
		name:    u.JoinPath(cmp.Or(c.Database, c.Bucket)).String(),
		numeric: true, database: true,
		// A message that is lost in a crash is published again with another time, and would become a second point.
		// InfluxDB 3 answers once a second, so the size of a batch limits the rate.
		batch: forward.BatchOptions{Committed: true, Growth: 8},
		rehearse: func(ctx context.Context, w writer, q *forward.Queue, all []*record) error {
			return w.(*influx).rehearse(ctx, q, all)
		},
		open: func(p secret.Place) (writer, error) {
			password, err := p.Find(cmp.Or(c.Password, c.Token))
			if err != nil {
				return nil, err
			}
			header := map[string]string{}
			if hasToken {
				header["Authorization"] = "Token " + password
			} else if c.Username != "" {
				header["Authorization"] = "Basic " + base64.StdEncoding.EncodeToString([]byte(c.Username+":"+password))
			}
			web, err := newWebClient(p, c.webTLS, header, hints, password)
			return &influx{webClient: web, url: to.String(), lines: lines}, err
		},
		preview: func(r *record) (string, error) {
			line, err := lines.append(nil, r)
			return strings.TrimSuffix(string(line), "\n"), err
		},
	}
}

type influx struct {
	*webClient
	url   string
	lines lineWriter

	reportedMillis bool // see reportChanges
}

// maxBody is the body size at which a write to InfluxDB is split into a further request. Limiting the size of a batch
// is not enough, because the lines of the line protocol can be far longer than the payloads they come from.
const maxBody = 4 << 20

func (x *influx) write(ctx context.Context, q *forward.Queue, all []*record) (err error) {
	var body []byte
	var answer http.Header
	for i, r := range all {
		body, err = x.lines.append(body, r)
		if err != nil {
			return err
		}
		moreFit := len(body) < maxBody && i < len(all)-1
		if moreFit || len(body) == 0 {
			continue
		}
		answer, err = x.post(ctx, x.url, "text/plain; charset=utf-8", "", body)
		if err != nil {
			return err
		}
		body = nil
	}
	if isVictoriaMetrics(answer) {
		x.reportChanges(q, all)
	}
	return nil
}

// maxGrownBody limits the request for a batch that has grown. By default, nginx accepts no more than 1 MiB.
const maxGrownBody = 1_000_000

// writeGrown implements growingWriter. It sends one request.
func (x *influx) writeGrown(ctx context.Context, q *forward.Queue, all []*record) (err error) {
	var body []byte
	for _, r := range all {
		body, err = x.lines.append(body, r)
		if err != nil {
			return err
		}
		if len(body) > maxGrownBody {
			return forward.ErrTooLarge
		}
	}
	if len(body) == 0 {
		return nil
	}
	answer, err := x.post(ctx, x.url, "text/plain; charset=utf-8", "", body)
	if errors.As(err, new(bodyTooLarge)) {
		return forward.ErrTooLarge
	}
	if isVictoriaMetrics(answer) {
		x.reportChanges(q, all)
	}
	return err
}

// rehearse tests the server by writing the points of a message. That is harmless, because the message is
// written again in its turn, after all earlier messages.
func (x *influx) rehearse(ctx context.Context, q *forward.Queue, all []*record) error {
	for _, r := range all {
		if line, _ := x.lines.append(nil, r); len(line) > 0 {
			return x.write(ctx, q, all)
		}
	}
	return reject("the message has no point")
}

// lineWriter writes the line protocol.
type lineWriter struct {
	measurement string
	tags        []string // sorted
	own, texts  []string // the names in the settings tags and texts
}

// append appends the line for a record, unless it has no field.
func (w lineWriter) append(b []byte, r *record) ([]byte, error) {
	all, _, err := r.fields()
	if err != nil || (len(all) == 0 && strings.Join(r.texts, "") == "") {
		return b, err
	}
	b = append(b, w.measurement...)
	for _, name := range w.tags {
		value, _ := r.level(name)
		if name == "topic" {
			value = r.seriesTopic()
		} else if i := slices.Index(w.own, name); i >= 0 {
			value = r.tags[i]
		}
		if value != "" { // the protocol has no empty tags
			b = appendName(append(append(append(b, ','), name...), '='), percent(value, unwritable))
		}
	}
	all = slices.DeleteFunc(all, func(f reading.Field) bool { return slices.Contains(w.texts, f.Name) }) // a field has one type
	for i, f := range all {
		all[i].Name = percent(f.Name, unwritable)
		if f.Name == "time" || slices.Contains(w.tags, f.Name) {
			all[i].Name += "_"
		}
	}
	separator := byte(' ')
	for i, text := range r.texts {
		if text != "" {
			b = appendName(append(b, separator), percent(w.texts[i], unwritable))
			b = append(b, `="`+textEscapes.Replace(percent(text, ""))+`"`...)
			separator = ','
		}
	}
	for _, f := range r.unique(all) {
		b = strconv.AppendFloat(append(appendName(append(b, separator), f.Name), '='), f.Number, 'g', -1, 64)
		separator = ','
	}
	return append(strconv.AppendInt(append(b, ' '), r.nanos, 10), '\n'), nil
}

// unwritable lists the characters, besides line breaks, that are percent-encoded because InfluxDB and VictoriaMetrics
// escape them differently.
const unwritable = `\"`

var textEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func appendName(b []byte, name string) []byte {
	for _, c := range []byte(name) {
		if c == ',' || c == '=' || c == ' ' {
			b = append(b, '\\')
		}
		b = append(b, c)
	}
	return b
}
