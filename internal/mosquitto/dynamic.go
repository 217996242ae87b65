package mosquitto

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/mosquitto/dynsec"
)

// dynamicPlugin is the name of Mosquitto's dynamic security plugin. It also serves as a map key in a listener's
// security options. The value under that key is the configuration line with the path of the plugin's file.
const dynamicPlugin = "mosquitto_dynamic_security"

// File is an additional file that the caller should write next to the generated configuration.
type File struct {
	Name   string
	Text   []byte
	Secret bool // it has passwords or their hashes
}

// beside returns the path for an additional file next to the generated configuration. It replaces the extension of
// o.Output with the given suffix.
func (o Options) beside(ending string) string {
	name := strings.TrimSuffix(o.Output, filepath.Ext(o.Output)) + ending
	if abs, err := filepath.Abs(name); err == nil {
		return abs
	}
	return name
}

const anonymousEnding = "-anonymous.yaml"

// importDynamic converts a dynamic security file that is imported on its own, without a mosquitto.conf.
func importDynamic(file string, text []byte, o Options) (Result, error) {
	d, err := dynsec.Convert(file, text, o.Version)
	if err != nil {
		return Result{}, err
	}
	r := Result{Users: d.Users, Lines: d.Lines, Notes: dynamicNotes(file, d, 0)}
	add := func(do string) { r.Notes = append(r.Notes, Note{Do: do}) }
	const unnamed = "if Mosquitto has `allow_anonymous true`, "
	if name := o.beside(anonymousEnding); d.Anonymous != nil && o.Output != "" {
		r.Files = []File{{Name: name, Text: d.Anonymous}}
		add(unnamed + "set `authentication.methods: [identity, anonymous]` and `authorization.policy: " + scalar(name) + "`")
	} else if d.Anonymous != nil {
		add(unnamed + "use --output, which also writes the rules for anonymous clients")
	}
	if d.NoShared {
		add("set `shared.disabled: true`")
	}
	add("set `identity.enabled: true` and `authorization.subscribe: filter`. " + importThem(o.Output))
	return r, nil
}

func importThem(file string) string {
	return "Once the broker is running, `myelin ctl user import " + phrase.Printable(cmp.Or(file, "FILE")) + "` adds the users and roles"
}

func dynamicNotes(file string, d dynsec.Result, order int) (all []Note) {
	for _, n := range d.Notes {
		x := Note{Line: n.About, Do: n.Do, order: order}
		if n.Line > 0 {
			x.Where = phrase.Printable(fmt.Sprintf("%s:%d", filepath.Base(file), n.Line))
		} else if n.About != "" {
			x.Where = phrase.Printable(filepath.Base(file))
		}
		all = append(all, x)
	}
	return all
}

// dynamicAccess translates the authentication and access rules of a listener that uses dynamic security.
func (c *conversion) dynamicAccess(l *listener, anonymous bool) *obstacle {
	at := l.applied[dynamicPlugin]
	for _, key := range []string{"password_file", "acl_file"} {
		if other := l.applied[key]; other.key != "" {
			return &obstacle{other, "it also has dynamic security, and Myelin would combine the two differently. Remove one of them"}
		}
	}
	switch file := c.path(at.text()); {
	case l.namesFromCertificates():
		return &obstacle{at, "it takes user names from certificates. Add it by hand (docs/tasks/tls.md), and give each of its users " +
			"`myelin ctl user set NAME --method certificate`"}
	case c.dynamic.key != "" && c.path(c.dynamic.text()) != file:
		return &obstacle{at, "Myelin has only one list of users, which comes from " + c.dynamic.where()}
	case !exists(file):
		return &obstacle{at, phrase.Printable(file) + " " + whyMissing(file) + ". " + rootHint}
	}
	c.dynamic = at
	l.methods = []string{"identity"}
	if anonymous {
		l.methods = append(l.methods, "anonymous")
		c.allowsAnonymous = true
	}
	return nil
}

// keepDynamic drops the listeners that do not use dynamic security, if any listener uses it.
func (c *conversion) keepDynamic() {
	if c.dynamic.key == "" {
		return
	}
	c.open = slices.DeleteFunc(c.open, func(l *listener) bool {
		if l.applied[dynamicPlugin].key != "" {
			return false
		}
		c.leaveOut(l, &obstacle{l.at, "it does not use the dynamic security of " + c.dynamic.where() + ", and Myelin has the same " +
			"users and rules on all listeners. A policy can have rules for one, with `when: listener == ...` " +
			"(docs/tasks/authorization.md)"})
		return true
	})
}

// finishDynamic converts the dynamic security file, and returns the additional files to write next to the
// configuration.
func (c *conversion) finishDynamic(o Options) ([]File, error) {
	if c.dynamic.key == "" {
		return nil, nil
	}
	file := c.path(c.dynamic.text())
	text, err := readable.File(file, dynsec.MaxFile)
	if err != nil {
		return nil, errors.Join(errors.New(c.dynamic.where()+": cannot read the dynamic security file"), err)
	}
	d, err := dynsec.Convert(file, text, o.Version)
	if err != nil {
		return nil, err
	}
	c.notes = append(c.notes, dynamicNotes(file, d, c.dynamic.order)...)
	c.set("identity.enabled", "true", c.dynamic)
	c.set("authorization.subscribe", "filter", c.dynamic)
	if d.NoShared {
		c.set("shared.disabled", "true", c.dynamic)
	}
	if o.Output == "" {
		c.note(c.dynamic, "use --output, which also writes the users and roles, and any rules for anonymous clients")
		return nil, nil
	}
	files := []File{{o.beside("-users.jsonl"), d.Users, true}}
	c.note(c.dynamic, "%s", importThem(files[0].Name))
	if d.Anonymous != nil && c.allowsAnonymous {
		files = append(files, File{Name: o.beside(anonymousEnding), Text: d.Anonymous})
		c.set("authorization.policy", scalar(files[1].Name), c.dynamic)
	}
	return files, nil
}
