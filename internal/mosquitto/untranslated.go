package mosquitto

import (
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
)

// noSetting is the note for a line that asks for what Myelin does anyway.
const noSetting = "Myelin needs no setting for this"

// difference returns the note for an option that no setting replaces. It says what Myelin does instead, unless the
// value asks for just that.
func difference(l line) string {
	unless := func(same bool, note string) string {
		if same {
			return noSetting
		}
		return note
	}
	switch l.key {
	case "websockets_headers_size", "packet_buffer_size": // version 2.1 reads the headers into that buffer
		return unless(l.number64() <= ws.MaxHead, fmt.Sprintf("Myelin refuses a WebSocket request with more than %d bytes of headers "+
			"(status 431): let a proxy remove large cookies", ws.MaxHead))
	case "websockets_log_level":
		return unless(l.number64() == 0, "WebSocket has no log of its own: set `log.level`")
	case "set_tcp_nodelay":
		return unless(l.yes(), "Myelin always disables Nagle's algorithm")
	case "allow_duplicate_messages":
		return unless(!l.yes(), "a client gets one copy of a message, unless its matching subscriptions have different identifiers")
	case "upgrade_outgoing_qos":
		return unless(!l.yes(), "the standard forbids it: subscribe and publish with the QoS that you want")
	case "check_retain_source":
		return unless(!l.yes(), "retained messages stay when their publisher loses its permission: "+
			"remove them with `myelin sub --retained-only --remove-retained`")
	case "auth_plugin_deny_special_chars":
		return unless(!l.yes(), "Myelin accepts + and # in a name, but rules that put such a name into a topic allow nothing")
	case "memory_limit":
		return "set `limits.memory`, and `queue.total_bytes` for queued messages"
	case "log_timestamp":
		return unless(l.yes(), "Myelin has no setting to omit timestamps from the log")
	case "log_timestamp_format":
		return "log timestamps have a fixed format: adapt programs that read them"
	case "log_facility":
		return "Myelin does not write to syslog: set `SyslogFacility=` in the systemd unit"
	case "pid_file":
		return "Myelin writes no such file: adapt scripts that read it, for example to `systemctl reload myelin`"
	case "autosave_interval", "autosave_on_changes":
		return "it is not translated: `durability` decides when changes reach the disk (docs/concepts/durability.md)"
	case "retry_interval":
		return "Myelin resends a message only when its client reconnects, as Mosquitto 2 does"
	case "user":
		return "Myelin does not switch users: start it as the right user, as the package's service does"
	case "retain_expiry_interval":
		return "give messages their own expiry interval (MQTT 5)"
	}
	return "Myelin has no such setting: docs/reference/configuration.md lists all of them"
}
