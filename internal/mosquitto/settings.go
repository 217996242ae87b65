package mosquitto

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/config"
)

// setting translates a line for the whole broker.
func (c *conversion) setting(l line, o option) {
	switch {
	case c.limit(l), c.log(l), l.key == "port", l.key == "bind_address":
	case l.key == "queue_qos0_messages":
		c.set("queue.qos0", fmt.Sprint(l.yes()), l)
	case l.key == "retain_available":
		c.set("retain.enabled", fmt.Sprint(l.yes()), l)
	case l.key == "persistent_client_expiration":
		c.expiration(l)
	case slices.Contains(strings.Fields("clientid_prefixes per_listener_settings persistence persistence_location persistence_file "+
		"pid_file autosave_interval autosave_on_changes set_tcp_nodelay connection_messages "+
		"websockets_headers_size websockets_log_level allow_duplicate_messages retry_interval "+
		"packet_buffer_size"), l.key):
		// They are processed at the end, or Myelin needs no setting for their purpose.
	default:
		c.note(l, "%s", without(l))
	}
}

// limit translates a numeric limit, and reports whether the line is one.
func (c *conversion) limit(l line) bool {
	var key string
	most, none := int64(1<<30), "0" // none is the value for Mosquitto's 0, which means no limit
	switch l.key {
	case "max_inflight_messages":
		key, most, none = "limits.max_inflight", math.MaxUint16, "65535"
	case "max_inflight_bytes":
		key, most, none = "limits.max_inflight_bytes", 1<<40, "1024GiB"
	case "max_queued_messages":
		key = "queue.max_messages"
	case "max_queued_bytes":
		key, most = "queue.max_bytes", 1<<40
	case "max_packet_size":
		key, most = "limits.max_packet_size", 268435455
	case "max_keepalive":
		key, most = "limits.max_keep_alive", math.MaxUint16
	case "message_size_limit":
		key, most = "limits.max_payload_size", 268435455
		c.set("limits.max_will_size", fmt.Sprint(l.number64()), l)
	case "global_max_connections", "global_max_clients":
		key = "limits.max_connections"
	case "sys_interval":
		key, most = "sys.interval", 86400
	default:
		return false
	}
	n := min(l.number64(), most)
	switch {
	case n <= 0:
		c.set(key, none, l)
	case l.key == "max_keepalive", l.key == "sys_interval":
		c.set(key, fmt.Sprint(n)+"s", l)
	case l.key == "max_inflight_bytes":
		c.set(key, fmt.Sprint(max(n, 1024)), l)
	default:
		c.set(key, fmt.Sprint(n), l)
	}
	return true
}

func (c *conversion) expiration(l line) {
	hours := map[string]int64{"h": 1, "d": 24, "w": 7 * 24, "m": 30 * 24, "y": 365 * 24}
	v := l.word()
	unit, n := hours[v[len(v)-1:]], l.number64()
	if unit == 0 || n <= 0 {
		c.fault(l, "the value must be a number with h, d, w, m or y, such as 14d")
		return
	}
	c.set("limits.max_session_expiry", fmt.Sprintf("%dh", min(n, 1193046)*unit), l)
	if n*unit > 1193046 {
		c.set("limits.max_session_expiry", "1193046h", l)
	}
}

// log translates the options of the log, and reports whether the line is one.
func (c *conversion) log(l line) bool {
	switch l.key {
	case "log_type":
		rank := map[string]int{
			"none":        1,
			"error":       1,
			"warning":     2,
			"notice":      3,
			"information": 3,
			"all":         3,
			"subscribe":   3,
			"unsubscribe": 3,
			"websockets":  3,
			"debug":       4,
		}
		levels := []string{"", "error", "warn", "info", "debug"}
		r := rank[l.word()]
		if r == 0 {
			c.fault(l, "there is no such type")
		}
		if r > slices.Index(levels, c.settings["log.level"].value) {
			c.set("log.level", levels[r], l)
		}
	case "log_dest":
		switch l.word() {
		case "stderr", "stdout":
		case "file":
			_, file, _ := strings.Cut(strings.TrimLeft(l.rest, " "), " ")
			c.logTo(l, strings.TrimSpace(file))
		case "syslog", "topic", "none", "dlt":
			c.note(l, "the log goes to standard error: systemd keeps it (`journalctl -u myelin`), or the shell (`2>> myelin.log`)")
		default:
			c.fault(l, "there is no such destination")
		}
	case "log_timestamp", "log_timestamp_format", "log_facility":
	default:
		return false
	}
	return true
}

// logTo translates the log file. Mosquitto's log folder becomes that of Myelin's service.
func (c *conversion) logTo(l line, name string) {
	switch {
	case name == "":
		c.fault(l, "the name of the file is missing")
	case filepath.Dir(name) == "/var/log/mosquitto" && c.root == "":
		c.set("log.file", "/var/log/myelin/myelin.log", l)
	case !exists(filepath.Dir(c.path(name))):
		c.note(l, "%s does not exist, so the log goes to standard error: set `log.file` to another file", filepath.Dir(c.path(name)))
	default:
		c.set("log.file", scalar(c.path(name)), l)
	}
}

// without returns what to do instead of a line that has no counterpart.
func without(l line) string {
	switch l.key {
	case "user":
		return "Myelin does not change its user: start it as the right one, as the package's service does"
	case "memory_limit":
		return "set `limits.memory`, and `queue.total_bytes` for queued messages"
	case "upgrade_outgoing_qos":
		return "the standard forbids it: subscribe and publish with the QoS that you want"
	case "check_retain_source":
		return "retained messages stay when their publisher loses its permission: " +
			"remove them with `myelin sub --retained-only --remove-retained`"
	case "retain_expiry_interval":
		return "give messages an expiry of their own (MQTT 5)"
	}
	return "Myelin has no such setting: docs/reference/configuration.md lists all of them"
}

func (c *conversion) checkBridges() {
	for _, b := range c.bridges {
		if !b.addressed || !b.used {
			c.fault(b.at, "a connection needs an address and a topic")
		}
		c.note(b.at, "bridges are not converted: the section leaf connects Myelin to one other broker, see docs/leaf.md")
	}
}

// finishSettings translates settings that depend on several lines.
func (c *conversion) finishSettings() {
	c.finishSizes()
	kept, said := c.general["persistence"]
	where, placed := c.general["persistence_location"]
	switch {
	case said && !kept.yes():
		c.set("durability", "memory", kept)
		return
	case !placed && c.dir == "/etc/mosquitto": // the new file is for the service, which may not write there
		c.set("data", "/var/lib/myelin", line{})
	case !placed:
	case strings.TrimSuffix(where.text(), "/") == "/var/lib/mosquitto" && c.root == "":
		c.set("data", "/var/lib/myelin", where)
	case !exists(c.path(where.text())):
		c.note(where, "the folder does not exist: the data goes to myelin-data, beside the new file. Set `data` for another place")
	default:
		c.set("data", scalar(filepath.Join(c.path(where.text()), "myelin-data")), where)
	}
	if said {
		name := cmp.Or(c.general["persistence_file"].text(), "mosquitto.db")
		c.note(kept, "`myelin store import %s` imports the retained messages, sessions and queues", filepath.Join(where.text(), name))
	}
}

// finishSizes sets the packet size for the largest message of the old file, or notes Myelin's limit.
func (c *conversion) finishSizes() {
	usual := int64(config.Default().Limits.MaxPacketSize)
	limit, limited := c.general["message_size_limit"]
	switch n := limit.number64(); {
	case c.general["max_packet_size"].key != "":
	case !limited || n == 0:
		c.note(line{},
			"Mosquitto does not limit the size of packets. Myelin's limit is %s: set `limits.max_packet_size` for larger messages",
			config.Default().Limits.MaxPacketSize)
	case n+packetRoom > usual:
		c.set("limits.max_packet_size", fmt.Sprint(min(n+packetRoom, 268435455)), limit)
	}
}

// packetRoom is the space in a packet for everything but the payload, such as the topic and the properties.
const packetRoom = 128 << 10
