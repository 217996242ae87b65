package sink

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/resolve"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

// The driver parses the user, the hosts and the database of a PostgreSQL URL, as libpq does. It fills what is missing
// from the environment and from files, and has no switch for that. So this file overrides those defaults in the query.

const urlExample = "for example postgres://myelin@db.example/home, or postgres://myelin@db1.example,db2.example/home"

// postgresURL is a URL that has been checked.
type postgresURL struct {
	base    string         // up to the query
	query   url.Values     // with the sink's defaults
	omitted url.Values     // placeholders for the parts that base lacks
	stated  *pgconn.Config // what base says by itself
	name    string         // for people
}

// readURL checks the setting url. Its errors never quote the URL, which may wrongly contain a password.
func (c postgresSettings) readURL(stored bool) (u postgresURL, err error) {
	base, query, _ := strings.Cut(c.URL, "?")
	scheme, rest, _ := strings.Cut(base, "://")
	scheme = strings.ToLower(scheme)
	if (scheme != "postgres" && scheme != "postgresql") || strings.Contains(c.URL, "#") {
		return u, fault.New("expected a URL with postgres://", urlExample)
	}
	// libpq ends the user at the first @, but some services put one into their user names.
	at := strings.LastIndexByte(rest, '@')
	user := rest[:max(at, 0)]
	hosts, database, _ := strings.Cut(rest[len(user):], "/")
	u.base = scheme + "://" + strings.ReplaceAll(user, "@", "%40") + hosts + "/" + strings.ReplaceAll(database, " ", "%20")
	u.name = "postgres://" + rest[at+1:]
	if strings.Contains(user, "/") { // probably in a password, which would count as the name of the database
		return u, fault.New("expected a URL without a / before the @", urlExample)
	}
	u.query, err = url.ParseQuery(query)
	if err != nil {
		return u, fault.New("the query is invalid", "write a space as %20, ; as %3B and % as %25")
	}
	userName, password, _ := strings.Cut(user, ":")
	if password != "" || u.query.Has("password") || u.query.Has("sslpassword") {
		if stored {
			return u, fault.New("the address must not contain a password", "give the password separately")
		}
		return u, fault.New("contains a password", "write `password: {file: NAME}` or `password: {env: NAME}`")
	}
	u.omitted = omittedParts(userName, strings.TrimPrefix(hosts, "@"), database)
	u.stated, err = u.parseAlone()
	if err != nil {
		return u, err
	}
	if stored {
		if err := u.checkStored(); err != nil {
			return u, err
		}
	}
	u.addDefaults(c.CA != "" || (stored && c.pasted.RootCAs != nil))
	return u, nil
}

// addDefaults chooses the TLS mode, and lets a list of hosts lead to the primary.
func (u *postgresURL) addDefaults(hasCA bool) {
	var hosts []string
	for _, server := range serversOf(u.stated) {
		hosts = append(hosts, server.Host)
	}
	if u.query.Has("host") {
		hosts = strings.Split(u.query.Get("host"), ",")
	}
	if !u.query.Has("sslmode") {
		u.query.Set("sslmode", "prefer")
		if hasCA || slices.ContainsFunc(hosts, isRemote) {
			u.query.Set("sslmode", "verify-full")
		}
	}
	if len(hosts) > 1 && !u.query.Has("target_session_attrs") {
		u.query.Set("target_session_attrs", "read-write")
	}
}

func isRemote(host string) bool {
	a, _ := netip.ParseAddr(host)
	return host != "localhost" && !a.IsLoopback()
}

// checkStored refuses what would make the driver read a file, use a Unix socket, or log in as the user of this process.
func (u *postgresURL) checkStored() error {
	allowed := map[string][]string{
		"sslmode":              {"disable", "prefer", "require", "verify-full"},
		"target_session_attrs": {"any", "primary", "read-write"},
	}
	for key, values := range u.query {
		if allowed[key] == nil {
			return fault.New("a stored sink supports only the parameters sslmode and target_session_attrs",
				"paste the certificates, or write the sink into the file")
		}
		if len(values) > 1 || !slices.Contains(allowed[key], values[0]) {
			return fault.New(key+" must be one of "+strings.Join(allowed[key], ", "), urlExample)
		}
	}
	for _, server := range serversOf(u.stated) {
		if server.Host == unstated || strings.ContainsAny(server.Host, `/\`) {
			return fault.New("it must name hosts on the network", urlExample)
		}
	}
	if u.stated.User == unstated {
		return fault.New("the user is missing", urlExample)
	}
	return nil
}

// config returns the connection configuration for a sink of the file. It reads the password and the certificates.
func (c postgresSettings) config(p secret.Place, u postgresURL) (*pgconn.Config, error) {
	query := maps.Clone(u.query)
	for name, file := range map[string]string{"sslrootcert": c.CA, "sslcert": c.Cert, "sslkey": c.Key} {
		if file != "" {
			query.Set(name, p.Path(file))
		}
	}
	config, err := pgconn.ParseConfig(withQuery(u.base, query))
	if err != nil {
		return nil, err
	}
	password, err := p.Find(c.Password)
	config.Password = cmp.Or(password, config.Password)
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, 15*time.Second)
	config.LookupFunc = resolve.LookupHost
	config.RuntimeParams["client_encoding"] = "UTF8"
	config.RuntimeParams["application_name"] = cmp.Or(config.RuntimeParams["application_name"], "myelin")
	return config, err
}

// storedConfig returns the connection configuration for a sink that was created through the API. It ignores the PG*
// environment variables and PostgreSQL's client configuration files.
func (c postgresSettings) storedConfig(u postgresURL) (*pgconn.Config, error) {
	query := withoutDefaults(u.omitted)
	maps.Copy(query, u.query)
	config, err := pgconn.ParseConfig(withQuery(u.base, query))
	if err != nil {
		return nil, err
	}
	config.Password = c.Password.Text
	config.LookupFunc = resolve.LookupHost
	config.RuntimeParams = map[string]string{"client_encoding": "UTF8", "application_name": "myelin"}
	servers := serversOf(config)
	for _, server := range servers {
		if server.TLSConfig == nil {
			continue
		}
		t := c.pasted.Clone()
		t.ServerName = cmp.Or(t.ServerName, server.Host)
		t.InsecureSkipVerify = t.InsecureSkipVerify || (query.Get("sslmode") != "verify-full" && t.RootCAs == nil)
		server.TLSConfig = t
	}
	config.TLSConfig = servers[0].TLSConfig
	return config, nil
}

// unstated stands for a host or a user that a URL does not name. It is neither a valid host name nor a likely user.
const unstated = "(none)"

// parseAlone parses the URL without its query, and takes nothing from the environment.
func (u *postgresURL) parseAlone() (*pgconn.Config, error) {
	config, err := pgconn.ParseConfig(withQuery(u.base, withoutDefaults(u.omitted)))
	if err == nil {
		return config, nil
	}
	if _, err := pgconn.ParseConfig(withQuery("postgres://", withoutDefaults(omittedParts("", "", "")))); err != nil {
		return nil, errors.New("PGSERVICE names a service that does not exist; remove it from the broker's environment")
	}
	return nil, fault.New("a host, a port or an escape sequence is invalid", urlExample)
}

// withoutDefaults returns a query that overrides each default of the driver, given the omitted parts of a URL.
func withoutDefaults(omitted url.Values) url.Values {
	query, _ := url.ParseQuery("passfile=&sslmode=disable&sslcertmode=allow&sslrootcert=&sslcert=&sslkey=&sslnegotiation=postgres&" +
		"connect_timeout=15&target_session_attrs=any&min_protocol_version=3.0&max_protocol_version=3.0&channel_binding=prefer&" +
		"require_auth=&krbsrvname=&krbspn=")
	maps.Copy(query, omitted)
	return query
}

// bracketedHost matches an IPv6 address in a list of hosts. Its colons do not start a port.
var bracketedHost = regexp.MustCompile(`(^|,)\[[^]]*]`)

// omittedParts returns placeholders for what a URL with these parts does not state.
func omittedParts(user, hosts, database string) url.Values {
	omitted := url.Values{"user": {unstated}, "host": {unstated}, "port": {"5432"}, "database": {""}}
	if user != "" {
		omitted.Del("user")
	}
	for i, server := range strings.Split(bracketedHost.ReplaceAllString(hosts, "${1}host"), ",") {
		host, port, _ := strings.Cut(server, ":")
		if host != "" || i > 0 { // even a list of empty names is not replaced by a default
			omitted.Del("host")
		}
		if port != "" {
			omitted.Del("port")
		}
	}
	if database != "" {
		omitted.Del("database")
	}
	return omitted
}

func withQuery(base string, query url.Values) string {
	return base + "?" + strings.ReplaceAll(query.Encode(), "+", "%20") // libpq does not read + as a space
}

// serversOf returns the attempts of a connection, in order. The first is a copy.
func serversOf(c *pgconn.Config) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}}, c.Fallbacks...)
}

func hostAndPort(host string, port uint16) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}
