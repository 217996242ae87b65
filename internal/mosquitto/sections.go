package mosquitto

import (
	"cmp"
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
	plugins  []*plugin
	grown    bool      // an include_dir has added listeners since this one
	unclear  *obstacle // a line that may or may not belong to it

	// The fields below hold the translation.
	applied options // see securityFor
	url     string
	methods []string // of authentication; none: all clients may connect
	access  []string // settings of its section access
	tls     []string // and of its section tls
	every   string   // 0.0.0.0 or :: if it is for all addresses of only IPv4 or IPv6
}

// section is the parser's context: the listener, bridge and plugin to which the following lines apply.
type section struct {
	to     *listener
	bridge *connection
	plugin *plugin
	ported bool // there was a `port` or `bind_address` line, and no `listener` since
}

// read processes the lines of a file. include_dir is honoured only if main is true. At the start of every file,
// listener options apply to the default listener.
func (c *conversion) read(lines []line, main bool) {
	s := section{to: c.first}
	for _, l := range lines {
		c.lines++
		l.order = c.lines
		l.key = cmp.Or(map[string]string{"maximum_qos": "max_qos", "retained_persistence": "persistence"}[l.key], l.key)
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
		c.missingInclude = l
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
		s.ported = false
		return
	case l.key == "connection":
		s.bridge = &connection{at: l, own: options{}, rules: map[string][]setting{}}
		c.bridges = append(c.bridges, s.bridge)
		return
	case l.key == "port", l.key == "bind_address":
		own = c.first.own
		s.ported = true
		if own[l.key].key != "" {
			c.fault(l, "it appears twice")
		}
	case l.key == "per_listener_settings":
		if c.secured && l.yes() && !c.perListener {
			c.fault(l, "it must come before password_file, allow_anonymous and other security options")
		}
		if c.perListener && !l.yes() {
			c.undone = l
		}
		c.perListener = l.yes()
	case o.scope == bridge:
		if s.bridge == nil {
			c.fault(l, "it must follow a `connection` line")
			return
		}
		s.bridge.add(l)
		return
	case o.scope == plugins:
		c.pluginLine(l, s)
		return
	case o.scope == security:
		own = c.securityOf(l, s)
	case l.key == "mount_point" && len(c.listeners) == 0, l.key == "listener_allow_anonymous" && s.to == c.first && !s.ported:
		c.fault(l, "it must follow a `listener` line")
		return
	case o.scope == socket:
		own = c.owner(l, s).own
	}
	if o.kind == text && own[l.key].key != "" {
		c.repeated(own[l.key], l, s)
	}
	own[l.key] = l
	if o.scope == general {
		c.setting(l)
	}
}

// repeated handles a second line for an option that Mosquitto 2.0 accepts only once. That is a fault, except for
// password_file and acl_file, where version 2.1 uses the last line. With per_listener_settings, the exception applies
// only after a listener has been declared.
func (c *conversion) repeated(before, l line, s *section) {
	repeatable := l.key == "password_file" || l.key == "acl_file"
	if !repeatable || (c.perListener && s.to == c.first && !s.ported) {
		c.fault(l, "it appears twice")
		return
	}
	c.note(before, "it has no effect, because %s replaces it, as in Mosquitto 2.1. Version 2.0 does not start with both", l.where())
}

// securityOf returns the options to which a security line belongs.
func (c *conversion) securityOf(l line, s *section) options {
	c.secured = true
	if c.perListener {
		return c.owner(l, s).security
	}
	return c.all
}

// owner returns the listener to which a line applies. If Mosquitto might apply the line differently, it marks the
// affected listeners as unclear.
func (c *conversion) owner(l line, s *section) *listener {
	switch {
	case s.to.grown: // Mosquitto 2.0 writes the option to memory that no longer belongs to the listener
		s.to.unclear = cmp.Or(s.to.unclear, &obstacle{l, "this line follows an include_dir that adds listeners, and Mosquitto 2.0 " +
			"loses such lines. Move include_dir to the end of the file, and import again"})
	case s.ported && s.to != c.first:
		o := &obstacle{l, "this line belongs to the `listener` before it in Mosquitto 2.0, and to `port` or `bind_address` in 2.1. " +
			"Replace these with a `listener` line, and import again"}
		s.to.unclear = cmp.Or(s.to.unclear, o)
		c.first.unclear = cmp.Or(c.first.unclear, o)
	}
	return s.to
}

func (c *conversion) addListener(at line) *listener {
	words := append(strings.Fields(at.rest), "", "")
	l := &listener{at: at, port: words[0], own: options{}, security: options{}}
	if !strings.HasPrefix(words[1], "#") { // Mosquitto would treat a comment as a host name
		l.host = words[1]
	}
	switch n := (line{rest: l.port}).number64(); {
	case n < 0 || n > 65535:
		c.fault(at, "the port must be between 1 and 65535")
	case n == 0 && l.host == "":
		c.fault(at, "a listener with port 0 needs the path of a Unix socket")
	}
	c.listeners = append(c.listeners, l)
	return l
}
