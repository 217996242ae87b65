package mosquittotools

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// readSettings reads the tool's options file, and then applies the command line on top of it.
func readSettings(name string, p Process) (*settings, error) {
	line := newSettings(name) // the command line alone, which may name the file
	if err := line.applyAll(p.Args); err != nil {
		return line, err
	}
	s := newSettings(name)
	s.optionsFile = line.optionsFile
	if err := s.readFile(cmp.Or(s.optionsFile, optionsFile(name, p.Env))); err != nil {
		return s, err
	}
	if s.optionsFile != line.optionsFile {
		return s, misusef("a file of options cannot name another one with -o")
	}
	if err := s.applyAll(p.Args); err != nil {
		return s, err
	}
	if s.hasExpiry && !s.hasVersion {
		s.version = packet.V5
	}
	return s, s.check()
}

func (s *settings) applyAll(args []string) error {
	for len(args) > 0 {
		n, err := s.apply(args)
		if err != nil {
			return err
		}
		args = args[n:]
	}
	return nil
}

// apply applies the first option in args, and returns how many arguments it consumed.
func (s *settings) apply(args []string) (words int, err error) {
	name := args[0]
	if name == "-D" || name == "--property" {
		return s.addProperty(args)
	}
	options := s.options()
	i := slices.IndexFunc(options, func(o option) bool { return slices.Contains(strings.Fields(o.names), name) })
	switch {
	case i < 0:
		return 0, misusef("unknown option '%s'", name)
	case options[i].value == "":
		return 1, options[i].set("")
	case len(args) < 2:
		return 0, misusef("%s needs a %s", name, options[i].value)
	}
	return 2, options[i].set(args[1])
}

// optionsFile returns the path of the file of options, such as ~/.config/mosquitto_pub.
func optionsFile(name string, env []string) string {
	// Unlike config.Getenv, get distinguishes an empty variable from a missing one.
	get := func(key string) (value string, ok bool) {
		for _, e := range env {
			if v, found := strings.CutPrefix(e, key+"="); found {
				value = v
				ok = true
			}
		}
		return value, ok
	}
	if runtime.GOOS == "windows" {
		home, _ := get("USERPROFILE")
		return filepath.Join(home, name+".conf")
	}
	if dir, ok := get("XDG_CONFIG_HOME"); ok {
		return dir + "/" + name
	}
	home, _ := get("HOME")
	return home + "/.config/" + name
}

// readFile reads a file with an option on each line: its name, a space, and its value, which is the rest of the line.
// The default file need not exist.
func (s *settings) readFile(path string) error {
	b, err := readable.File(path, readable.MaxSmall)
	if errors.Is(err, fs.ErrNotExist) && s.optionsFile == "" {
		return nil
	} else if err != nil {
		return failuref(exitFailure, "Error: read the options: %v", err)
	}
	text, _ := readable.Text(b) // options that are not UTF-8 are refused later
	lines := bufio.NewScanner(bytes.NewReader(text))
	lines.Buffer(nil, len(text)+1)
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimLeft(lines.Text(), " ")
		if line == "" || line[0] == '#' {
			continue
		}
		if _, err := s.apply(strings.SplitN(line, " ", 2)); err != nil {
			if wrong, ok := errors.AsType[*misuse](err); ok {
				return misusef("%s, line %d: %s", path, n, wrong.text)
			}
			return err
		}
	}
	return nil
}

// check returns an error for missing or contradictory options.
func (s *settings) check() error {
	t := &s.tls
	infinite := s.expiry < 0 || (s.persistent && !s.hasExpiry)
	switch {
	case s.will.hasPayload && s.will.topic == "":
		return misusef("there is a will payload, but no will topic")
	case s.will.retain && s.will.topic == "":
		return misusef("there is a will to retain, but no will topic")
	case s.persistent && !s.hasID && s.version < packet.V5:
		return misusef("-c needs a client identifier: give one with -i")
	case s.version >= packet.V5 && infinite && !s.hasID:
		return misusef("a session that never expires needs a client identifier: give one with -i")
	case (t.cert == "") != (t.key == ""):
		return misusef("--cert and --key need each other")
	case t.form != "" && t.key == "":
		return misusef("--keyform needs --key")
	case t.psk+t.pskID != "" && !s.noTLS:
		return misusef("--psk: pre-shared keys are not supported: use certificates")
	case s.webSocket && s.unix != "":
		return misusef("--ws does not work with --unix")
	}
	switch s.name {
	case "mosquitto_pub":
		if len(s.topics) == 0 || s.source.kind == 0 {
			return errIncomplete
		}
	case "mosquitto_sub":
		if len(s.topics)+len(s.unsubscribe) == 0 {
			return misusef("a topic to subscribe to is missing: give one with -t")
		}
		if s.onlyRetained && s.noRetained {
			return misusef("-R and --retained-only exclude each other")
		}
	case "mosquitto_rr":
		if len(s.topics) == 0 || s.source.kind == 0 || s.response == "" {
			return misusef("topic (-t), message (-m) and response topic (-e) are all needed")
		}
	}
	return nil
}

// addTopic validates and stores a topic from the command line. mosquitto_sub accepts several topics; for the other
// tools, the last topic wins.
func (s *settings) addTopic(v string) error {
	if s.name != "mosquitto_sub" {
		s.topics = []string{v}
		return checkName("publish", v)
	}
	s.topics = append(s.topics, v)
	return checkFilter("subscription", v)
}

func checkName(what, name string) error {
	if err := topic.CheckName(name); err != nil {
		return misusef("invalid %s topic '%s': %v", what, name, err)
	}
	return nil
}

func checkFilter(what, filter string) error {
	if _, err := topic.ParseFilter(filter); err != nil {
		return misusef("invalid %s topic '%s': %v", what, filter, err)
	}
	return nil
}

func (s *settings) setFormat(v string) error {
	f, err := parseFormat(v)
	if err != nil {
		return misusef("%v", err)
	}
	s.format = f
	s.formatted = true
	return nil
}

// setURL parses a URL with server, credentials and topic. It does not decode percent escapes.
func (s *settings) setURL(v string) error {
	scheme, rest, ok := strings.Cut(v, "://")
	scheme = strings.ToLower(scheme)
	s.webSocket = s.webSocket || scheme == "ws" || scheme == "wss"
	switch scheme {
	case "mqtt", "ws":
		s.port = 1883
	case "mqtts", "wss":
		s.port = 8883
		s.tls.on = true
	default:
		ok = false
	}
	if !ok {
		return misusef("unsupported URL scheme: it is mqtt://, mqtts://, ws:// or wss://")
	}
	server, name, ok := strings.Cut(rest, "/")
	if !ok {
		return misusef("invalid URL: the topic is missing, as in mqtt://host/topic")
	}
	if err := s.addTopic(name); err != nil {
		return err
	}
	if user, host, ok := strings.Cut(server, "@"); ok {
		server = host
		s.username, s.password, s.hasPass = strings.Cut(user, ":")
		s.hasUser = true
	}
	host, port, ok := strings.Cut(server, ":")
	if strings.HasPrefix(server, "[") { // not supported by Mosquitto's tools
		host, port, ok = strings.Cut(strings.TrimPrefix(server, "["), "]:")
		host = strings.TrimSuffix(host, "]")
	}
	s.host = host
	if !ok {
		return nil
	}
	return s.setPort(port)
}

// leadingInt returns the number at the beginning of the text, like atoi in C, or 0 if there is none.
func leadingInt(text string) int {
	n, _ := leadingInt64(text)
	return int(min(max(n, math.MinInt), math.MaxInt))
}

func leadingInt64(text string) (n int64, ok bool) {
	text = strings.TrimLeft(text, " \t")
	end := 0
	if strings.HasPrefix(text, "-") || strings.HasPrefix(text, "+") {
		end++
	}
	for end < len(text) && text[end] >= '0' && text[end] <= '9' {
		end++
	}
	n, err := strconv.ParseInt(text[:end], 10, 64)
	return n, err == nil || errors.Is(err, strconv.ErrRange)
}

// leadingFloat returns the number at the beginning of text, like atof in C, or 0 if there is none.
func leadingFloat(text string) float64 {
	text = strings.TrimLeft(text, " \t")
	for end := len(text); end > 0; end-- {
		if n, err := strconv.ParseFloat(text[:end], 64); err == nil {
			return n
		}
	}
	return 0
}

// errIncomplete is returned if mosquitto_pub has no topic or no message.
var errIncomplete = fmt.Errorf("topic and message are both needed, see the %w", errHelp)
