// Package mosquitto translates the configuration of Eclipse Mosquitto into a configuration file of this program. The
// result never accepts a client, and never permits an action, that Mosquitto refuses with the same file.
//
// The package reads the configuration with its included files, the authorities in `cafile`, and the files of rules
// and of dynamic security.
//
// It writes nothing. It knows Myelin's settings by name, and does not check the result. It reads files like
// Mosquitto 2.0.11 and 2.1.2, and takes the stricter reading where they differ. test/interop compares the result with
// version 2.0.
//
// Start with Import here. Then see read.go (lines), options.go (what Mosquitto accepts), sections.go (what a line
// belongs to), listener.go, access.go, rules.go, plugin.go, dynamic.go, bridge.go, settings.go and write.go.
package mosquitto

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/mosquitto/dynsec"
)

// emqxLine matches a rule of EMQX's acl.conf, or the section node of emqx.conf. No file of Mosquitto has such a line.
var emqxLine = regexp.MustCompile(`(?m)^(\{ *(allow|deny) *,|node *[.{])`)

// Options configures an import.
type Options struct {
	// Root is the folder to which absolute paths in the configuration are relative, such as a copy of a container's
	// files. Default: /.
	Root string
	// Output is the file that gets the result, or empty. Result.Files are named after it.
	Output string
	// Version is the Mosquitto version whose dynamic security rules apply: dynsec.V20, dynsec.V21, or empty if unknown.
	Version string
	// Host is the name of Mosquitto's machine, which Mosquitto uses as the prefix of its bridges' client identifiers.
	// It defaults to the local host name.
	Host string
}

// Note is a remark about a line that is not translated, or that has a different effect in Myelin.
type Note struct {
	// Where is the file and line, and Line the line without secrets. Both are empty for a note about the whole file.
	Where, Line string
	// Do says what happens to the line, and what to do instead.
	Do string

	order int // position of the line among all files, for sorting
}

// Place returns the note's position and the text of its line, or "the whole file" for a general note.
func (n Note) Place() string {
	if n.Where == "" {
		return "the whole file"
	}
	return n.Where + ": " + n.Line
}

// Result is a translated configuration.
type Result struct {
	YAML  []byte // with the notes at its end; nil if no listener is left
	Users []byte // in place of YAML, for a file of dynamic security: lines for `myelin ctl user import`
	Files []File
	Lines int    // number of lines with an option, in all files
	Notes []Note // in the order of the lines

	// RestrictsMonitor says that the monitor would connect anonymously, and that an ACL might then deny its topics.
	RestrictsMonitor bool
}

// ErrClosed is returned by Import if no listener can be translated. The notes of the result say why.
var ErrClosed = errors.New("no listener is left, so there is no configuration")

// RefusedError lists the errors that would keep Mosquitto from starting with a file.
type RefusedError struct{ Faults []string }

// Error returns a line for each fault.
func (e *RefusedError) Error() string {
	return "Mosquitto does not start with this file:\n" + strings.Join(e.Faults, "\n")
}

// Import translates a Mosquitto configuration file and the files it includes. A listener that would be less restricted
// than in Mosquitto is left out, with a note. file may also be a dynamic security file.
func Import(file string, o Options) (Result, error) {
	text, err := readable.File(file, dynsec.MaxFile)
	if err != nil {
		return Result{}, err
	}
	plain, _ := readable.Text(text)
	if emqxLine.Match(plain[:min(len(plain), maxFile)]) {
		return Result{}, fmt.Errorf("%s looks like an EMQX file, which cannot be imported: see docs/start/from-emqx.md", file)
	}
	if dynsec.Is(plain) || strings.EqualFold(filepath.Ext(file), ".json") {
		return importDynamic(file, text, o)
	}
	if len(text) > maxFile {
		return Result{}, fmt.Errorf("%s: %w", file, readable.TooLarge(maxFile))
	}
	lines, err := parse(file, text)
	if err != nil {
		return Result{}, err
	}
	return translate(file, lines, o)
}

func translate(file string, lines []line, o Options) (Result, error) {
	c := conversion{
		dir:      filepath.Dir(file),
		root:     o.Root,
		settings: map[string]setting{},
		all:      options{},
		general:  options{},
		noted:    map[int]bool{},
		loaded:   map[string]*plugin{},
		missing:  map[string]bool{},
	}
	c.first = &listener{own: options{}, security: options{}}
	c.read(lines, true)
	if len(lines) == 0 {
		c.note(line{}, "it has no options, so the result has Mosquitto's defaults. Is it the right file?")
	}
	passwords := c.finishBridges(o)
	all := c.opened()
	c.checkPorts(all)
	c.noteUnopened(all)
	if len(c.faults) > 0 {
		return Result{Lines: c.lines}, &RefusedError{c.faults}
	}
	rules := c.finishListeners(all, o)
	files, err := c.finishDynamic(o)
	if err != nil {
		return Result{}, err
	}
	c.finishSettings(o)
	slices.SortStableFunc(c.notes, func(a, b Note) int { return a.order - b.order })
	r := Result{Files: slices.Concat(files, rules, passwords), Lines: c.lines, Notes: c.notes}
	if len(c.open) == 0 {
		return r, ErrClosed
	}
	r.YAML = c.write(file)
	r.RestrictsMonitor = c.admitsAnonymous && c.settings["authorization.policy"].value != "" && c.settings["identity.enabled"].value == ""
	return r, nil
}

// conversion is the state of an import.
type conversion struct {
	dir, root       string
	lines           int
	perListener     bool    // listeners have security options of their own
	all             options // security options of all listeners
	secured         bool    // there was a security option
	undone          line    // a `per_listener_settings false` after a true one
	missingInclude  line    // an include_dir that does not exist
	general         options
	first           *listener   // the default listener, which has no `listener` line
	listeners       []*listener // one for each `listener` line
	bridges         []*connection
	plugins         []*plugin
	loaded          map[string]*plugin // by the name that plugin_load gave them
	global          []*plugin          // plugins that apply to all listeners
	dynamic         line               // names the file of dynamic security, if a listener that is translated has it
	allowsAnonymous bool               // such a listener accepts anonymous clients

	settings map[string]setting
	open     []*listener // the listeners that were translated
	notes    []Note
	noted    map[int]bool // by the order of the line
	faults   []string
	missing  map[string]bool // files that were noted as missing

	admitsAnonymous bool // a listener needs no login
}

// options maps an option's name to the last line that sets it.
type options map[string]line

// is reports whether a boolean option is present and true.
func (o options) is(key string) bool { return o[key].yes() }

// setting is a value for Myelin's configuration in YAML, with the line that it comes from.
type setting struct {
	value string
	from  line
}

// note adds a note about a line, or about the whole file if the line is the zero value.
func (c *conversion) note(at line, format string, args ...any) {
	n := Note{Do: fmt.Sprintf(format, args...), order: at.order}
	if at.key != "" {
		n.Where = at.where()
		n.Line = phrase.Printable(at.String())
	}
	c.notes = append(c.notes, n)
	c.noted[at.order] = true
}

// noteEach adds the same note to each option in keys that is set and does not have a note yet.
func (c *conversion) noteEach(o options, do string, keys ...string) {
	for _, key := range keys {
		if at, ok := o[key]; ok && !c.noted[at.order] {
			c.note(at, "%s", do)
		}
	}
}

func (c *conversion) fault(at line, what string) {
	c.faults = append(c.faults, phrase.Printable(fmt.Sprintf("%s: %s: %s", at.where(), plainKey(at.key), what)))
}

// set sets a key of Myelin's configuration to a YAML value.
func (c *conversion) set(key, value string, from line) { c.settings[key] = setting{value, from} }

// inContainer is the configuration folder in the official container image.
const inContainer = "/mosquitto/config"

// path resolves a file or directory name from the Mosquitto configuration. A relative name is resolved against the
// configuration's directory, where Mosquitto is usually started. If a path under /mosquitto/config, the container
// image's directory, does not exist, the file is also looked for next to the configuration.
func (c *conversion) path(name string) string {
	switch {
	case !filepath.IsAbs(name):
		name = filepath.Join(c.dir, name)
	case c.root != "":
		name = filepath.Join(c.root, name)
	case !exists(name):
		if rest, ok := strings.CutPrefix(filepath.Clean(name), inContainer+"/"); ok && exists(filepath.Join(c.dir, rest)) {
			name = filepath.Join(c.dir, rest)
		}
	}
	if abs, err := filepath.Abs(name); err == nil {
		name = abs
	}
	return name
}

// file returns the path of a file that a line names, and adds a note if it does not exist.
func (c *conversion) file(l line) string {
	name := c.path(l.text())
	if !exists(name) && !c.missing[name] {
		hint := ""
		if len(c.missing) == 0 {
			hint = ". " + rootHint
		}
		c.missing[name] = true
		c.note(l, "%s %s, and Myelin does not start without it%s", name, whyMissing(name), hint)
	}
	return name
}

const rootHint = "Is it a path in a container? Then import again with --root and the directory that holds the container's " +
	"files, or change the path"

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// whyMissing explains why a file was not found, as a phrase to follow its name. It distinguishes a missing file from an
// inaccessible file, because Mosquitto's directories are often private.
func whyMissing(name string) string {
	if _, err := os.Stat(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Sprintf("cannot be reached by this user (%v)", readable.Cause(err))
	}
	return "does not exist"
}
