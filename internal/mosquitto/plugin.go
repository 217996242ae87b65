package mosquitto

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// plugin is a plugin with its options.
type plugin struct {
	at      line
	name    string // of its file, without folder and extension
	options options
	used    bool
}

// sqlitePlugin is the plugin of Mosquitto 2.1 that stores sessions and messages.
const sqlitePlugin = "mosquitto_persist_sqlite"

// replaces returns the name of the built-in Mosquitto option that does the same job as the plugin: "password_file",
// "acl_file", or "" for other plugins. These two plugins take a single option, which has the same name as the built-in
// option.
func (p *plugin) replaces() string {
	return map[string]string{"mosquitto_password_file": "password_file", "mosquitto_acl_file": "acl_file"}[p.name]
}

// pluginLine processes a line that loads, uses or configures a plugin.
func (c *conversion) pluginLine(l line, s *section) {
	load := func(file string) {
		base := path.Base(strings.ReplaceAll(strings.TrimSpace(file), `\`, "/"))
		s.plugin = &plugin{at: l, name: strings.TrimSuffix(base, path.Ext(base)), options: options{}}
		c.plugins = append(c.plugins, s.plugin)
	}
	use := func(by *[]*plugin) {
		*by = append(*by, s.plugin)
		s.plugin.used = true
	}
	switch l.key {
	case "plugin_load":
		_, file, _ := strings.Cut(l.text(), " ")
		if file == "" || c.loaded[l.word()] != nil {
			c.fault(l, "it needs a new name and a file")
		}
		load(file)
		c.loaded[l.word()] = s.plugin
	case "plugin_use":
		if s.plugin = c.loaded[l.text()]; s.plugin == nil || s.to == c.first {
			c.fault(l, "it must follow a `listener` line, and a `plugin_load` line with this name")
			return
		}
		use(&c.owner(l, s).plugins)
	case "plugin", "auth_plugin", "global_plugin":
		load(l.text())
		c.secured = true
		if c.perListener && l.key != "global_plugin" {
			use(&c.owner(l, s).plugins)
		} else {
			use(&c.global)
		}
	default:
		c.pluginOption(l, s.plugin)
	}
}

func (c *conversion) pluginOption(l line, p *plugin) {
	_, name, isOption := strings.Cut(l.key, "_opt_")
	switch {
	case p == nil:
		c.fault(l, "it must follow a `plugin` line")
	case !isOption:
		c.note(l, "%s", difference(l))
	case p.name == sqlitePlugin:
		c.note(l, "it is not translated: `data` decides where Myelin stores data, and `durability` when")
	case p.replaces() != "" && name != p.replaces():
		c.fault(l, "the only option of this plugin is "+p.replaces())
	default:
		if before, twice := p.options[name]; twice && p.replaces() != "" {
			c.note(before, "it has no effect, because %s replaces it for all listeners of this plugin", l.where())
		}
		p.options[name] = l
	}
}

// securityFor returns the security options that apply to a listener. The password-file and ACL-file plugins are
// converted to the equivalent built-in options, and dynamic security is stored under the key dynamicPlugin. Any other
// plugin that might control access is an obstacle.
func (c *conversion) securityFor(l *listener) (options, *obstacle) {
	s := maps.Clone(c.all)
	if c.perListener {
		s = maps.Clone(l.security)
	}
	if own := l.own["listener_allow_anonymous"]; own.key != "" && (!c.perListener || own.order > s["allow_anonymous"].order) {
		s["allow_anonymous"] = own
	}
	for _, p := range slices.Concat(c.global, l.plugins) {
		key := p.replaces()
		file := p.options[key]
		before := s[key]
		switch {
		case p.name == sqlitePlugin:
		case p.name == dynamicPlugin && p.options["config_file"].key == "":
			return nil, &obstacle{p.at, "the plugin has no file: add `plugin_opt_config_file`"}
		case p.name == dynamicPlugin && s[dynamicPlugin].key == "":
			s[dynamicPlugin] = p.options["config_file"]
		case key == "":
			return nil, &obstacle{p.at, "a plugin controls its authentication and access. Create a password file for `authentication` " +
				"with `myelin passwd`, and write an ACL (docs/tasks/authorization.md)"}
		case file.key == "":
			return nil, &obstacle{p.at, "the plugin has no file: add `plugin_opt_" + key + "`"}
		case before.key != "" && c.path(before.text()) != c.path(file.text()):
			return nil, &obstacle{file, "it also has the file of " + before.where() + ", and Mosquitto asks only one of them. " +
				"Remove the other"}
		default:
			s[key] = file
		}
	}
	return s, nil
}

// finishPlugins adds notes about unused plugins and the SQLite plugin. It reports whether the SQLite plugin stores
// Mosquitto's data.
func (c *conversion) finishPlugins() (stores bool) {
	for _, p := range c.plugins {
		switch {
		case !p.used:
			c.note(p.at, "it has no effect, because no `plugin_use` line names it")
		case p.name == sqlitePlugin:
			stores = true
			c.note(p.at, "Myelin stores sessions and messages itself, in `data`. `myelin store import` does not read SQLite, so it "+
				"starts without the old ones")
		}
	}
	return stores
}
