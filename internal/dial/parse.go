package dial

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// maxURL is the maximum length of a URL in bytes. It has room for a user name and password of 64 KiB with every
// byte escaped.
const maxURL = 512 << 10

// scheme returns the transport and default port for the scheme of a URL.
func scheme(s string) (transport, port string) {
	switch strings.ToLower(s) {
	case "tcp", "mqtt":
		return "tcp", "1883"
	case "tls", "ssl", "mqtts", "tcps", "mqtt+ssl":
		return "tls", "8883"
	case "ws":
		return "ws", "80"
	case "wss":
		return "wss", "443"
	case "unix":
		return "unix", ""
	}
	return "", ""
}

// Parse parses a URL, or host or host:port, which means tcp:
//
//	tcp://host:1883    mqtt://user:password@host
//	tls://host:8883    mqtts://[2001:db8::1]    ssl://host    tcps://host    mqtt+ssl://host
//	ws://host:80/mqtt  wss://host:443/mqtt?token=1
//	unix:///run/myelin.sock
//
// The examples show the default ports and the default path of a WebSocket. %XX encodes a byte in the user name, the
// password and the path of a Unix socket. Errors never contain the password.
func Parse(s string) (Target, error) {
	if len(s) > maxURL {
		return Target{}, fmt.Errorf("the address is longer than %d bytes", maxURL)
	}
	if s == "" {
		return Target{}, errors.New("the address is empty")
	}
	for _, r := range s {
		if r <= ' ' || r == 0x7F || r == utf8.RuneError {
			return Target{}, errors.New("the address contains a space, a control character or invalid UTF-8: encode such bytes as %XX")
		}
	}
	name, rest, ok := strings.Cut(s, "://")
	if !ok {
		if len(s) > 5 && strings.EqualFold(s[:6], "unix:/") {
			return parseUnix(s[5:])
		}
		return parseBare(s)
	}
	transport, port := scheme(name)
	switch transport {
	case "":
		return Target{}, unknownScheme(name)
	case "unix":
		return parseUnix(rest)
	}
	t := Target{Scheme: transport, Port: port}
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	authority := rest[:end]
	path := rest[end:]
	if strings.Contains(path, "@") && !strings.Contains(authority, "@") && transport[0] != 'w' {
		return Target{}, errors.New("the user name or password contains /, ? or #: write %2F, %3F or %23")
	}
	if at := strings.LastIndexByte(authority, '@'); at >= 0 {
		if err := t.userInfo(authority[:at]); err != nil {
			return Target{}, err
		}
		authority = authority[at+1:]
	}
	if err := t.hostPort(authority); err != nil {
		return Target{}, err
	}
	if err := t.setPath(path); err != nil {
		return Target{}, err
	}
	return t, nil
}

func unknownScheme(name string) error {
	switch strings.ToLower(name) {
	case "http":
		return errors.New("unsupported scheme http: use ws:// for MQTT over WebSocket")
	case "https":
		return errors.New("unsupported scheme https: use wss:// for MQTT over WebSocket")
	case "":
		return errors.New("the address has no scheme before ://")
	}
	return fmt.Errorf("unknown scheme %q: use tcp (mqtt), tls (ssl, mqtts), ws, wss or unix", shorten(name))
}

// parseBare parses host or host:port.
func parseBare(s string) (Target, error) {
	if strings.ContainsAny(s, "/?#@") {
		return Target{}, errors.New("the address has no scheme: begin with mqtt://, for example")
	}
	t := Target{Scheme: "tcp", Port: "1883"}
	return t, t.hostPort(s)
}

// parseUnix parses the path of a Unix socket. A leading @ marks an abstract socket of Linux. User information ends
// with an @ before the first slash.
func parseUnix(s string) (Target, error) {
	t := Target{Scheme: "unix"}
	first, _, _ := strings.Cut(s, "/")
	if at := strings.LastIndexByte(first, '@'); at > 0 && at == len(first)-1 {
		if err := t.userInfo(first[:at]); err != nil {
			return Target{}, err
		}
		s = s[at+1:]
	}
	path, err := url.PathUnescape(s)
	switch {
	case err != nil:
		return Target{}, errors.New("the path of the unix socket contains a % that is not followed by two hexadecimal digits")
	case path == "":
		return Target{}, errors.New("the unix address has no path: write for example unix:///run/myelin.sock")
	case strings.ContainsRune(path, 0):
		return Target{}, errors.New("the path of the unix socket contains a zero byte")
	}
	t.Path = path
	return t, nil
}

// userInfo parses user or user:password.
func (t *Target) userInfo(s string) error {
	user, password, has := strings.Cut(s, ":")
	var err error
	if t.User, err = url.PathUnescape(user); err != nil {
		return errors.New("the user name contains a % that is not followed by two hexadecimal digits: write %25 for a percent sign")
	}
	if t.Password, err = url.PathUnescape(password); err != nil {
		return errors.New("the password contains a % that is not followed by two hexadecimal digits: write %25 for a percent sign")
	}
	t.HasPassword = has
	// [MQTT-1.5.4-1], [MQTT-1.5.4-2]
	if !utf8.ValidString(t.User) || strings.ContainsRune(t.User, 0) {
		return errors.New("the user name is not valid UTF-8 or contains a zero byte")
	}
	return nil
}

// hostPort parses host, host:port, [IPv6] or [IPv6]:port. Without a port it keeps the default.
func (t *Target) hostPort(s string) error {
	host := s
	port := ""
	switch {
	case strings.HasPrefix(s, "["):
		end := strings.IndexByte(s, ']')
		if end < 0 {
			return fmt.Errorf("host %q has a [ without a ]", shorten(s))
		}
		host = s[1:end]
		port = s[end+1:]
		if port != "" && port[0] != ':' {
			return fmt.Errorf("host %q: only a colon and the port may follow ]", shorten(s))
		}
		port = strings.TrimPrefix(port, ":")
		// The percent sign before a zone must be escaped in a URL, but often is not.
		host = strings.Replace(host, "%25", "%", 1)
		if a, err := netip.ParseAddr(host); err != nil || !a.Is6() {
			return fmt.Errorf("host %q is not an IPv6 address", shorten(host))
		}
	case strings.Count(s, ":") > 1:
		if _, err := netip.ParseAddr(s); err != nil {
			return fmt.Errorf("host %q has several colons: write [address]:port for an IPv6 address with a port", shorten(s))
		}
	default:
		host, port, _ = strings.Cut(s, ":")
		if err := checkName(host); err != nil {
			return err
		}
	}
	if _, zone, ok := strings.Cut(host, "%"); ok {
		if err := checkName(zone); err != nil {
			return fmt.Errorf("the zone of the IPv6 address: %w", err)
		}
	}
	t.Host = host
	if port == "" {
		return nil
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return fmt.Errorf("port %q is not a number from 1 to 65535", shorten(port))
	}
	t.Port = strconv.FormatUint(n, 10)
	return nil
}

// checkName validates a host name.
func checkName(host string) error {
	if host == "" {
		return errors.New("the address has no host")
	}
	if len(host) > 254 {
		return fmt.Errorf("host %q is longer than 254 bytes", shorten(host))
	}
	for i := range len(host) {
		switch c := host[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-', c == '.', c == '_':
		case c >= 0x80:
			return fmt.Errorf("host %q is not ASCII: use its xn-- form", host)
		default:
			return fmt.Errorf("host %q contains the invalid character %q", host, c)
		}
	}
	return nil
}

// setPath sets the part of the URL after the host.
func (t *Target) setPath(s string) error {
	if strings.Contains(s, "#") {
		return errors.New("the address contains a #: write %23")
	}
	if t.Scheme == "tcp" || t.Scheme == "tls" {
		if s != "" && s != "/" {
			return fmt.Errorf("the %s address has a path, %q: only ws, wss and unix addresses can have one", t.Scheme, shorten(s))
		}
		return nil
	}
	if s == "" || s[0] == '?' {
		s = "/mqtt" + s
	}
	path, _, _ := strings.Cut(s, "?")
	if _, err := url.PathUnescape(path); err != nil {
		return errors.New("the path contains a % that is not followed by two hexadecimal digits: write %25 for a percent sign")
	}
	t.Path = s
	return nil
}

// shorten limits the length of quoted input in errors.
func shorten(s string) string { return phrase.Shorten(s, 80) }

// Address returns host:port, or the path of a Unix socket.
func (t Target) Address() string {
	if t.Scheme == "unix" {
		return t.Path
	}
	return net.JoinHostPort(t.Host, t.Port)
}

// String returns the URL without user name and password.
func (t Target) String() string {
	if t.Scheme != "unix" {
		host := t.Host
		if strings.Contains(host, ":") {
			host = strings.Replace(host, "%", "%25", 1)
		}
		return t.Scheme + "://" + net.JoinHostPort(host, t.Port) + t.Path
	}
	b := []byte("unix://")
	for i := range len(t.Path) {
		switch c := t.Path[i]; {
		case c <= ' ', c >= 0x7F, c == '%', c == '@' && i > 0:
			b = fmt.Appendf(b, "%%%02X", c)
		default:
			b = append(b, c)
		}
	}
	return string(b)
}

// CheckRemote validates a broker address received through the API. It rejects Unix sockets and addresses that contain
// credentials.
//
// Two parameters are used only in error messages. The parameter field is the name of the API field. The parameter owner
// is "monitor" or "broker", and tells the user in which program's configuration file a Unix socket is allowed.
func CheckRemote(field, address, owner string) error {
	const such = "for example mqtts://broker.example"
	t, err := Parse(address)
	switch {
	case strings.Contains(address, "@"): // first, so that no error quotes a part of a password
		return fault.New(field+": the address must not contain a login", "give the user name and the password separately")
	case err != nil:
		return fault.New(field+": "+err.Error(), such)
	case t.Scheme == "unix":
		return fault.New(field+": a Unix socket is possible only in the "+owner+"'s file", such)
	}
	return nil
}
