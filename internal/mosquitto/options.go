package mosquitto

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// kind is how Mosquitto parses the value of an option.
type kind uint8

const (
	boolean kind = iota // true, false, 1 or 0
	number              // the digits at the beginning of a word
	bounded             // a number from min to max
	word                // one of some words
	text                // the whole line, which may be given once
	free                // the whole line, any number of times
)

// scope says whether an option applies to the broker, a listener, a bridge or a plugin.
type scope uint8

const (
	general  scope = iota
	socket         // the listener before it
	security       // with per_listener_settings the listener before it, else all
	bridge         // the connection before it
	plugins        // see pluginLine
)

// option describes an option of Mosquitto.
type option struct {
	kind
	scope
	min, max int64    // of a bounded number
	words    []string // of a word
	secret   bool     // notes do not show the value
}

// knownOptions lists Mosquitto's options. Each entry describes all the space-separated names in keys.
var knownOptions = []struct {
	option
	keys string
}{
	{option{kind: boolean}, "per_listener_settings persistence queue_qos0_messages retain_available check_retain_source " +
		"upgrade_outgoing_qos set_tcp_nodelay autosave_on_changes allow_duplicate_messages connection_messages log_timestamp"},
	{option{kind: text}, "pid_file persistence_file persistence_location log_timestamp_format user clientid_prefixes"},
	{option{kind: free}, "include_dir listener connection log_dest log_type persistent_client_expiration bind_address port"},
	{option{kind: number}, "max_queued_messages max_queued_bytes max_inflight_bytes memory_limit autosave_interval " +
		"retry_interval websockets_log_level websockets_headers_size"},
	{option{kind: bounded, max: math.MaxUint16}, "max_keepalive sys_interval"},
	{option{kind: bounded, min: 20, max: math.MaxInt64}, "max_packet_size"},
	{option{kind: bounded, max: largestPacket}, "message_size_limit"},
	{option{kind: bounded, min: math.MinInt64, max: math.MaxUint16}, "max_inflight_messages"},
	{option{kind: bounded, max: 7}, "log_facility"},

	{option{scope: socket, kind: boolean}, "require_certificate use_identity_as_username use_subject_as_username use_username_as_clientid"},
	{option{scope: socket, kind: text}, "bind_interface http_dir mount_point cafile capath certfile keyfile crlfile ciphers " +
		"ciphers_tls1.3 dhparamfile tls_engine tls_version psk_hint"},
	{option{scope: socket, kind: text, secret: true}, "tls_engine_kpass_sha1"},
	{option{scope: socket, kind: free}, "tls_keyform"},
	{option{scope: socket, kind: number}, "max_connections"},
	{option{scope: socket, kind: bounded, max: 2}, "max_qos"},
	{option{scope: socket, kind: bounded, max: math.MaxUint16}, "max_topic_alias"},
	{option{scope: socket, kind: word, words: []string{"mqtt", "websockets", "http_api"}}, "protocol"},
	{option{scope: socket, kind: word, words: []string{"ipv4", "ipv6"}}, "socket_domain"},

	{option{scope: security, kind: boolean}, "allow_anonymous allow_zero_length_clientid"},
	{option{scope: security, kind: text}, "password_file acl_file psk_file auto_id_prefix"},
	{option{scope: plugins, kind: free}, "plugin auth_plugin"},
	{option{scope: plugins, kind: boolean}, "auth_plugin_deny_special_chars"},

	{option{scope: bridge, kind: free, secret: true}, "address addresses topic clientid cleansession idle_timeout keepalive_interval " +
		"notifications notification_topic notifications_local_only username password restart_timeout round_robin " +
		"start_type threshold try_private local_cleansession local_clientid local_password local_username " +
		"remote_clientid remote_password remote_username bridge_attempt_unsubscribe bridge_bind_address " +
		"bridge_max_packet_size bridge_outgoing_retain bridge_protocol_version bridge_alpn bridge_cafile " +
		"bridge_capath bridge_certfile bridge_identity bridge_insecure bridge_keyfile bridge_psk " +
		"bridge_require_ocsp bridge_tls_version"},

	// These are newer than version 2.0.
	{option{kind: boolean}, "enable_control_api"},
	{option{kind: free}, "retain_expiry_interval"},
	{option{kind: number}, "global_max_clients global_max_connections packet_buffer_size"},
	{option{scope: socket, kind: boolean}, "listener_allow_anonymous disable_client_cert_date_checks proxy_protocol_v2_require_tls"},
	{option{scope: socket, kind: text}, "listener_auto_id_prefix"},
	{option{scope: socket, kind: free}, "enable_proxy_protocol accept_protocol_versions websockets_origin"},
	{option{scope: socket, kind: bounded, max: math.MaxUint16}, "max_topic_alias_broker"},
	{option{scope: plugins, kind: free}, "global_plugin plugin_load plugin_use"},
	{option{scope: bridge, kind: free, secret: true}, "bridge_ciphers bridge_ciphers_tls1.3 bridge_max_topic_alias " +
		"bridge_receive_maximum bridge_reload_type bridge_session_expiry_interval bridge_tcp_keepalive " +
		"bridge_tcp_user_timeout bridge_tls_use_os_certs"},
}

// optionOf looks up a Mosquitto option by name.
func optionOf(key string) (option, bool) {
	if strings.HasPrefix(key, "auth_opt_") || strings.HasPrefix(key, "plugin_opt_") {
		return option{kind: free, scope: plugins, secret: true}, true
	}
	for _, known := range knownOptions {
		if slices.Contains(strings.Fields(known.keys), key) {
			return known.option, true
		}
	}
	return option{}, false
}

// fault returns why Mosquitto refuses the value of a line, or "".
func (o option) fault(l line) string {
	v := l.word()
	switch {
	case !utf8.ValidString(l.rest) && o.scope != bridge:
		return "the value is not UTF-8: save the file as UTF-8 (is it Windows-1252?)"
	case l.text() == "" && o.scope != bridge:
		return "the value is missing"
	case o.kind == boolean && !slices.Contains([]string{"true", "false", "1", "0"}, v):
		return "the value must be true or false"
	case o.kind == word && !slices.Contains(o.words, v):
		return "the value must be " + strings.Join(o.words, " or ")
	case o.kind == bounded && (l.number64() < o.min || l.number64() > o.max):
		return fmt.Sprintf("the number must be between %d and %d", o.min, o.max)
	}
	return ""
}

// number64 parses a number like Mosquitto: the digits up to the first other character, or 0 if there are none.
func (l line) number64() int64 {
	s := l.word()
	n := int64(0)
	sign := int64(1)
	if strings.HasPrefix(s, "-") {
		s = s[1:]
		sign = -1
	}
	for i := 0; i < len(s) && '0' <= s[i] && s[i] <= '9'; i++ {
		if n = n*10 + int64(s[i]-'0'); n > 1<<53 {
			return sign << 53
		}
	}
	return sign * n
}
