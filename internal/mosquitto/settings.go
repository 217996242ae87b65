package mosquitto

import (
	"cmp"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// largestPacket is the largest Remaining Length of MQTT.
const largestPacket = 268435455

// setting translates a line for the whole broker.
func (c *conversion) setting(l line) {
	// limit sets a number with its unit. none stands for Mosquitto's 0, which means no limit.
	limit := func(key string, lowest, highest int64, unit, none string) {
		value := none
		if n := l.number64(); n > 0 {
			value = fmt.Sprint(min(max(n, lowest), highest)) + unit
			if n < lowest || n > highest {
				c.note(l, "`%s` is %s, the nearest value that Myelin accepts", key, value)
			}
		}
		c.set(key, value, l)
	}
	switch l.key {
	case "max_inflight_messages":
		limit("limits.max_inflight", 1, math.MaxUint16, "", "65535")
		limit("limits.receive_maximum", 1, math.MaxUint16, "", "65535") // as in Mosquitto, it binds only MQTT 5 clients
	case "max_inflight_bytes":
		limit("limits.max_inflight_bytes", 1024, 1<<40, "", "1024GiB")
	case "max_queued_messages":
		limit("queue.max_messages", 1, 1<<30, "", "0")
	case "max_queued_bytes":
		limit("queue.max_bytes", 1, 1<<40, "", "0")
	case "max_packet_size":
		limit("limits.max_packet_size", 1, largestPacket, "", "0")
	case "max_keepalive":
		limit("limits.max_keep_alive", 1, math.MaxUint16, "s", "0")
	case "message_size_limit":
		limit("limits.max_payload_size", 1, largestPacket, "", "0")
		limit("limits.max_will_size", 1, largestPacket, "", "0")
	case "global_max_connections", "global_max_clients":
		c.connections(l)
	case "sys_interval":
		limit("sys.interval", 1, 86400, "s", "0")
	case "queue_qos0_messages":
		c.set("queue.qos0", fmt.Sprint(l.yes()), l)
	case "retain_available":
		c.set("retain.enabled", fmt.Sprint(l.yes()), l)
	case "persistent_client_expiration":
		c.expiration(l)
	case "connection_messages":
		c.set("log.connections", fmt.Sprint(l.yes()), l)
	case "log_type":
		c.logType(l)
	case "log_dest":
		c.logDestination(l)
	case "port", "bind_address", "clientid_prefixes", "per_listener_settings", "persistence", "persistence_location", "persistence_file":
		// They are processed at the end.
	default:
		c.note(l, "%s", difference(l))
	}
}

// connections sets the limit of connections, unless another line has set a lower one.
func (c *conversion) connections(l line) {
	const key = "limits.max_connections"
	if before := c.settings[key].from; l.number64() > 0 && (before.key == "" || before.key == l.key || l.number64() < before.number64()) {
		c.set(key, fmt.Sprint(min(l.number64(), 1<<30)), l)
	}
	if l.key == "global_max_clients" {
		c.note(l, "`%s` is the lower of this and global_max_connections, and does not count offline clients", key)
	}
}

func (c *conversion) expiration(l line) {
	const hour, day = 3600, 24 * 3600
	seconds := map[string]int64{"s": 1, "h": hour, "d": day, "w": 7 * day, "m": 30 * day, "y": 365 * day}
	v := l.word()
	unit := seconds[v[len(v)-1:]]
	n := l.number64()
	if unit == 0 || n <= 0 {
		c.fault(l, "the value must be a number with s, h, d, w, m or y, such as 14d")
		return
	}
	const limit = math.MaxUint32 / hour * hour
	n = min(min(n, limit)*unit, limit)
	value := fmt.Sprint(n, "s")
	if n%hour == 0 {
		value = fmt.Sprint(n/hour, "h")
	}
	c.set("limits.max_session_expiry", value, l)
}

// logType translates log_type to a log level, unless another line has set a more verbose level.
func (c *conversion) logType(l line) {
	var level string
	switch l.word() {
	case "none", "error":
		level = "error"
	case "warning":
		level = "warn"
	case "notice", "information", "all", "subscribe", "unsubscribe", "websockets":
		level = "info"
	case "debug", "internal":
		level = "debug"
	default:
		c.fault(l, "there is no such type")
	}
	levels := []string{"error", "warn", "info", "debug"}
	if slices.Index(levels, level) > slices.Index(levels, c.settings["log.level"].value) {
		c.set("log.level", level, l)
	}
}

// logDestination translates log_dest. A log file in /var/log/mosquitto moves to /var/log/myelin.
func (c *conversion) logDestination(l line) {
	to, name, _ := strings.Cut(strings.TrimLeft(l.rest, " "), " ")
	switch name = strings.TrimSpace(name); {
	case to == "stderr":
	case to == "stdout", to == "android", to == "syslog", to == "topic", to == "none", to == "dlt":
		c.note(l, "the log goes to standard error: systemd keeps it (`journalctl -u myelin`), or the shell (`2>> myelin.log`)")
	case to != "file":
		c.fault(l, "there is no such destination")
	case name == "":
		c.fault(l, "the file name is missing")
	case filepath.Dir(name) == "/var/log/mosquitto" && c.root == "":
		c.set("log.file", "/var/log/myelin/myelin.log", l)
	case !exists(filepath.Dir(c.path(name))):
		folder := filepath.Dir(c.path(name))
		c.note(l, "%s %s, so the log goes to standard error: set `log.file` to another file", folder, whyMissing(folder))
	default:
		c.set("log.file", scalar(c.path(name)), l)
	}
}

// finishSettings translates settings that depend on several lines.
func (c *conversion) finishSettings(o Options) {
	c.finishDefaults()
	stored := c.finishPlugins()
	kept, said := c.general["persistence"]
	where, placed := c.general["persistence_location"]
	if said && !kept.yes() && c.dynamic.key != "" {
		stored = true
		c.note(kept, "Myelin keeps its users on disk, and so also sessions and messages")
	}
	switch {
	case said && !kept.yes() && !stored:
		c.set("durability", "memory", kept)
		c.noteEach(c.general, "it has no effect with `persistence false`", "persistence_location", "persistence_file")
		return
	case !placed && c.dir == "/etc/mosquitto": // the new file is for the service, which may not write there
		c.set("data", "/var/lib/myelin", line{})
	case !placed:
	case strings.TrimSuffix(where.text(), "/") == "/var/lib/mosquitto" && c.root == "":
		c.set("data", "/var/lib/myelin", where)
	case !exists(c.path(where.text())):
		c.note(where, "the folder %s: the data goes to myelin-data, next to the new file. Set `data` to change this",
			whyMissing(c.path(where.text())))
	default:
		c.set("data", scalar(filepath.Join(c.path(where.text()), "myelin-data")), where)
	}
	if kept.yes() {
		name := cmp.Or(c.general["persistence_file"].text(), "mosquitto.db")
		c.note(kept, "`myelin store import %s --config %s` imports the retained messages, sessions and queues",
			c.database(where.text(), name), phrase.Printable(cmp.Or(o.Output, "NEW-FILE")))
	} else {
		c.noteEach(c.general, "it has no effect without `persistence true`", "persistence_file")
	}
}

// database returns where Mosquitto's database is on this machine, or else the path that the configuration gives. The
// data folder of a container usually lies beside its configuration folder.
func (c *conversion) database(folder, name string) string {
	name = filepath.Join(folder, name)
	found := c.path(name)
	if rest, ok := strings.CutPrefix(name, "/mosquitto/"); ok && !exists(found) {
		found = c.path(filepath.Join("..", rest))
	}
	if exists(found) {
		return found
	}
	return name
}

// finishDefaults applies Mosquitto's defaults for options that the file does not set. Devices may rely on them: a small
// device may have memory for only 20 messages in flight.
func (c *conversion) finishDefaults() {
	if c.general["max_packet_size"].key == "" {
		c.note(line{}, "packets are limited to 2000000 bytes, as with Mosquitto 2.1. Version 2.0 has no limit: raise "+
			"`limits.max_packet_size` for larger messages")
	}
	// No device relies on losing messages, so a queue gets Mosquitto's policy only with a limit from the file.
	if c.general["max_queued_messages"].key != "" || c.general["max_queued_bytes"].key != "" {
		c.set("queue.policy", "drop_new", line{})
	}
	for key, value := range map[string]string{
		"limits.max_inflight": "20", "limits.receive_maximum": "20", "limits.max_packet_size": "2000000",
		"log.connections": "true",
	} {
		if _, said := c.settings[key]; !said {
			c.set(key, value, line{})
		}
	}
}
