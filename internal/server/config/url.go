package config

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// checkURL returns what is wrong with a listener's URL, or "".
func checkURL(v string) (what, hint string) {
	u, err := url.Parse(v)
	if err != nil {
		return "cannot read the URL " + fault.Quote(v), "write a URL such as tcp://127.0.0.1:1883"
	}
	switch u.Scheme {
	case "tcp", "tls", "ws", "wss":
		return checkHostURL(v, u)
	case "unix":
		if u.Host != "" || !filepath.IsAbs(u.Path) || strings.HasSuffix(u.Path, "/") {
			return "no socket path in " + fault.Quote(v), "write three slashes, such as unix:///run/myelin.sock"
		}
		return "", ""
	case "mqtt":
		return "unknown kind of listener in " + fault.Quote(v), "write tcp:// for mqtt://"
	case "ssl", "mqtts", "tcps", "mqtt+ssl":
		return "unknown kind of listener in " + fault.Quote(v), "write tls:// for " + u.Scheme + "://"
	default:
		return "unknown kind of listener in " + fault.Quote(v),
			"write tcp:// or tls://host:port, unix:///path, ws:// or wss://host:port/path"
	}
}

func checkHostURL(v string, u *url.URL) (what, hint string) {
	_, err := strconv.ParseUint(u.Port(), 10, 16)
	switch {
	case u.Port() == "":
		return "no port in " + fault.Quote(v), "write host and port, such as " + map[string]string{
			"tcp": "tcp://127.0.0.1:1883",
			"tls": "tls://127.0.0.1:8883",
			"ws":  "ws://127.0.0.1:8083/mqtt",
			"wss": "wss://127.0.0.1:8084/mqtt",
		}[u.Scheme]
	case err != nil:
		return fmt.Sprintf("port %s of %s is out of range", u.Port(), fault.Quote(v)), "write a port from 0 to 65535; 0 selects a free port"
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return "a listener cannot have a user, query or fragment, but " + fault.Quote(v) + " does", "write only scheme, host, port and path"
	case (u.Scheme == "tcp" || u.Scheme == "tls") && u.Path != "":
		return fmt.Sprintf("a %s listener cannot have a path, but %s has one", u.Scheme, fault.Quote(v)),
			fmt.Sprintf("write %s://%s", u.Scheme, u.Host)
	}
	return "", ""
}

// endpoint returns the normalized address of a listener's URL, for detecting duplicates. It is "" for port 0, which
// selects a free port.
func endpoint(v string) string {
	u, err := url.Parse(v)
	switch {
	case err != nil || u.Port() == "0":
		return ""
	case u.Scheme == "unix":
		return "unix " + filepath.Clean(u.Path)
	case strings.EqualFold(u.Hostname(), "localhost"): // also ::1, unless another listener uses it
		return "127.0.0.1:" + u.Port()
	default:
		return strings.ToLower(u.Host)
	}
}
