package mosquitto

import (
	"errors"
	"io/fs"
	"strings"
)

// listener is a listener of Mosquitto with its lines.
type listener struct {
	at       line
	port     string
	host     string // or the path of a Unix socket
	own      options
	security options // with per_listener_settings
	grown    bool    // an include_dir has added listeners since this one
	lost     line    // its first line after that

	// Its translation.
	url     string
	methods []string // of authentication; none: all clients may connect
	access  []string // settings of its section access
	tls     []string // and of its section tls
	every   string   // 0.0.0.0 or :: if it is for all addresses of only IPv4 or IPv6
}

// connection is a bridge to another broker.
type connection struct {
	at              line
	addressed, used bool // it has an address and a topic
}

// section is what the next lines of a file belong to.
type section struct {
	to     *listener
	bridge *connection
}

// read processes the lines of a file. Only the main file may include others, and each included file begins with the
// options of the first listener.
func (c *conversion) read(lines []line, main bool) {
	s := section{to: c.first}
	for _, l := range lines {
		c.lines++
		l.order = c.lines
		o, known := optionOf(l.key)
		switch why := o.fault(l); {
		case !known:
			c.fault(l, "there is no such option")
		case why != "":
			c.fault(l, why)
		case l.key != "include_dir":
			c.line(l, o, &s)
		case main:
			c.include(l, &s)
		}
	}
}

// include reads the files of a folder.
func (c *conversion) include(l line, s *section) {
	before := len(c.listeners)
	dir := c.path(l.text())
	files, err := included(dir)
	if errors.Is(err, fs.ErrNotExist) {
		c.lacking = l
		c.note(l, "%s does not exist. Its files may restrict who can connect. %s", dir, rootHint)
		return
	}
	if err != nil {
		c.fault(l, err.Error())
	}
	for _, f := range files {
		lines, err := readFile(f)
		if err != nil {
			c.fault(l, err.Error())
			continue
		}
		c.read(lines, false)
	}
	if s.to != c.first && len(c.listeners) > before {
		s.to.grown = true
	}
}

// line assigns a line to the listener, bridge or broker that it belongs to.
func (c *conversion) line(l line, o option, s *section) {
	own := c.general
	switch {
	case l.key == "listener":
		s.to = c.addListener(l)
		return
	case l.key == "connection":
		s.bridge = &connection{at: l}
		c.bridges = append(c.bridges, s.bridge)
		return
	case l.key == "port", l.key == "bind_address":
		own = c.first.own
		if own[l.key].key != "" {
			c.fault(l, "it appears twice")
		}
	case l.key == "per_listener_settings":
		if c.secured && l.yes() {
			c.fault(l, "it must come before password_file, allow_anonymous and other security options")
		}
		c.perListener = l.yes()
	case o.scope == bridge:
		if s.bridge == nil {
			c.fault(l, "it must follow a `connection` line")
			return
		}
		s.bridge.addressed = s.bridge.addressed || strings.HasPrefix(l.key, "address")
		s.bridge.used = s.bridge.used || l.key == "topic"
		return
	case o.scope == security:
		own = c.securityOf(l, s.to)
	case l.key == "mount_point" && len(c.listeners) == 0:
		c.fault(l, "it must follow a `listener` line")
		return
	case o.scope == socket:
		own = s.to.own
		s.to.checkLost(l)
	}
	if o.kind == text && own[l.key].key != "" {
		c.fault(l, "it appears twice")
	}
	if own[l.key] = l; o.scope == general {
		c.setting(l)
	}
}

// securityOf returns the options to which a security line belongs.
func (c *conversion) securityOf(l line, to *listener) options {
	c.secured = true
	switch {
	case strings.HasSuffix(l.key, "plugin"):
		c.plugged = true
	case !c.plugged && (strings.HasPrefix(l.key, "auth_") || strings.HasPrefix(l.key, "plugin_")):
		c.fault(l, "it must follow a `plugin` line")
	}
	if c.perListener && l.key != "global_plugin" {
		to.checkLost(l)
		return to.security
	}
	return c.all
}

// checkLost remembers a line after an include_dir that has added listeners. Mosquitto 2.0 writes such a line to memory
// that no longer belongs to the listener, so that its effect is undefined.
func (l *listener) checkLost(at line) {
	if l.grown && l.lost.key == "" {
		l.lost = at
	}
}

func (c *conversion) addListener(at line) *listener {
	words := append(strings.Fields(at.rest), "", "")
	l := &listener{at: at, port: words[0], own: options{}, security: options{}}
	if !strings.HasPrefix(words[1], "#") { // Mosquitto would treat a comment as a host name
		l.host = words[1]
	}
	switch n := (line{rest: l.port}).number64(); {
	case n < 0 || n > 65535:
		c.fault(at, "the port is between 1 and 65535")
	case n == 0 && l.host == "":
		c.fault(at, "a listener with port 0 needs the path of a Unix socket")
	}
	c.listeners = append(c.listeners, l)
	return l
}
