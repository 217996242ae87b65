package config

import (
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/certs"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/resolve"
)

// checks returns the validation functions that a field can select with its `check` tag, by name. Each function returns
// an error text and a hint, or "" if the value is valid.
func checks() map[string]func(v string) (what, hint string) {
	return map[string]func(v string) (what, hint string){
		"data": checkData, "claim": checkClaim, "pprof": checkPprof, "http": checkHTTP, "web": checkWeb, "domain": checkDomain,
		"origin": checkOrigin, "path": checkPath, "template": checkTemplate, "name": checkName, "page": checkPage,
	}
}

// checkData refuses an empty path, which would be the working directory.
func checkData(v string) (what, hint string) {
	if v == "" {
		return "no directory specified", "specify one, or set durability to memory to store nothing"
	}
	return "", ""
}

func checkClaim(v string) (what, hint string) {
	if v == "" {
		return "no claim specified", "write a claim name such as sub"
	}
	return "", ""
}

// checkPprof accepts only loopback addresses, because profiles reveal the contents of memory.
func checkPprof(v string) (what, hint string) {
	const try = "write a loopback address such as 127.0.0.1:6060"
	if v == "" {
		return "", ""
	}
	host, _, err := net.SplitHostPort(v)
	if err != nil {
		return "expected host:port, got " + fault.Quote(v), try
	}
	if !resolve.IsLoopback(host) {
		return fault.Quote(v) + " is not a loopback address", try
	}
	return "", ""
}

// checkHTTP accepts a listen address, or the keyword "auto" or "off".
func checkHTTP(v string) (what, hint string) {
	if v == "" || v == "auto" || v == "off" {
		return "", ""
	}
	_, port, err := net.SplitHostPort(v)
	if _, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil {
		return "expected host:port, got " + fault.Quote(v), "for example: 127.0.0.1:8090, auto or off"
	}
	return "", ""
}

// checkWeb accepts the URL of a web server.
func checkWeb(v string) (what, hint string) {
	u, err := url.Parse(v)
	valid := err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
	if v != "" && !valid {
		return fault.Quote(v) + " is not the URL of a web server", "write a URL such as https://id.example.com/keys"
	}
	return "", ""
}

// checkPage accepts a URL to which a login link can be appended.
func checkPage(v string) (what, hint string) {
	const try = "write a URL such as https://mqtt.example.org"
	if wrong, _ := checkWeb(v); wrong != "" {
		return wrong, try
	}
	if strings.ContainsAny(v, "@?#") {
		return "the web UI's URL must not have a user, query or fragment", try
	}
	return "", ""
}

func checkDomain(v string) (what, hint string) {
	if err := certs.CheckDomain(v); err != nil {
		return err.Error(), "write names such as mqtt.example.org"
	}
	return "", ""
}

func checkName(v string) (what, hint string) {
	if err := certs.CheckName(v); err != nil {
		return err.Error(), "write names such as broker.lan or 192.168.1.10, without a port"
	}
	return "", ""
}

// checkOrigin accepts a web origin or one of the keywords.
func checkOrigin(v string) (what, hint string) {
	u, err := url.Parse(v)
	isKeyword := slices.Contains([]string{"*", "local", "same", "null"}, v)
	isOrigin := err == nil && u.Scheme != "" && u.Host != "" && v == u.Scheme+"://"+u.Host
	if isKeyword || isOrigin {
		return "", ""
	}
	return fault.Quote(v) + " is not an origin", "for example: https://app.example.org, without a path, or local, same or *"
}

// checkPath accepts a WebSocket path.
func checkPath(v string) (what, hint string) {
	u, err := url.Parse(v)
	if err != nil || !strings.HasPrefix(v, "/") || u.Host != "" || u.EscapedPath() != v {
		return fault.Quote(v) + " is not a path", "write a URL path such as /mqtt, or /* for any path"
	}
	if i := strings.Index(v, "*"); i >= 0 && (i < len(v)-1 || v[i-1] != '/') {
		return fault.Quote(v) + " has a * that does not follow the last slash",
			"write /* for any path, or /devices/* for all paths that begin with /devices/"
	}
	return "", ""
}

// checkTemplate accepts a template of certificate fields.
func checkTemplate(v string) (what, hint string) {
	if v == "" {
		return "", ""
	}
	if _, err := certs.ParseTemplate(v); err != nil {
		return err.Error(), "write a field, such as cn, or a template with fields in braces, such as {ou}-{cn}"
	}
	return "", ""
}
