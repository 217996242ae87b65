package config

// Authorization names the rules that say who may publish and subscribe where.
type Authorization struct {
	// ACL file that defines who may publish and subscribe to which topics; see docs/tasks/authorization.md. Anything
	// that no rule allows is denied. The file is reloaded when it changes and on SIGHUP; if it has an error, the
	// previous rules stay in effect. A relative path in the configuration file is relative to that file's directory.
	// Empty: everything is allowed.
	Policy string `key:"policy,file"`
	// Whether a broker that has had an ACL may run without one, so that every client can use every topic. It has no
	// effect while there is an ACL.
	AllowAll bool `key:"allow_all"`
	// Format of the ACL file: YAML or Mosquitto's format. `auto`: YAML if the file name ends in .yaml or .yml,
	// otherwise Mosquitto.
	Format string `key:"format" default:"auto" words:"auto yaml mosquitto"`
	// How to handle a subscription that covers more than the client may read: `refuse` it, or grant every subscription
	// and `filter` the messages, as Mosquitto does.
	Subscribe string `key:"subscribe" default:"refuse" words:"refuse filter"`
}
