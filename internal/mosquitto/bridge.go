package mosquitto

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/topic"
)

// connection is a bridge to another broker.
type connection struct {
	at     line
	own    options // keyed by each option's current name, not its older alias
	topics []line

	// The fields below hold the translation.
	name     string
	settings []keyed
	rules    map[string][]setting // by direction
	waits    bool                 // a rule sends QoS 1 or 2

	matchesProbes bool // it would send the test messages of the monitor to the remote broker
}

type keyed struct {
	key string
	setting
}

func (b *connection) add(l line) {
	if l.key == "topic" {
		b.topics = append(b.topics, l)
		return
	}
	older := map[string]string{
		"addresses": "address", "clientid": "remote_clientid", "username": "remote_username", "password": "remote_password",
	}
	b.own[cmp.Or(older[l.key], l.key)] = l
}

func (b *connection) set(key, value string, from line) {
	b.settings = append(b.settings, keyed{key, setting{value, from}})
}

// isOff reports whether a boolean option is present and false.
func (o options) isOff(key string) bool { return o[key].key != "" && !o.is(key) }

// finishBridges translates the connections, and returns the files with their passwords.
func (c *conversion) finishBridges(o Options) (files []File) {
	taken := map[string]bool{"leaf": true}
	c.bridges = slices.DeleteFunc(c.bridges, func(b *connection) bool {
		if b.own["address"].word() == "" || len(b.topics) == 0 {
			c.fault(b.at, "a connection needs an address and a topic")
			return true
		}
		for _, l := range b.topics {
			c.bridgeRule(b, l)
		}
		if at, ok := b.own["bridge_psk"]; ok {
			c.note(at, "the bridge is left out, because Go's TLS does not support pre-shared keys. Use certificates")
			return true
		}
		if len(b.rules) == 0 {
			c.note(b.at, "the bridge is left out, because none of its topics is translated")
			return true
		}
		b.name = bridgeName(b.at.word(), taken)
		c.bridgeAddresses(b)
		c.bridgeState(b, c.bridgeClientID(b, o))
		files = append(files, c.bridgeLogin(b, o)...)
		c.bridgeProtocol(b)
		c.noteBridge(b)
		return false
	})
	return files
}

// bridgeName turns a connection's name into a valid, unique bridge name, and adds it to taken. Uniqueness ignores case,
// because the name is also used in a file name.
func bridgeName(given string, taken map[string]bool) string {
	plain := strings.Map(func(r rune) rune {
		if plainKey(string(r)) != string(r) {
			return '-'
		}
		return r
	}, given)
	plain = cmp.Or(strings.Trim(plain[:min(len(plain), 58)], "."), "bridge")
	name := plain
	for n := 2; taken[strings.ToLower(name)]; n++ {
		name = plain + "-" + strconv.Itoa(n)
	}
	taken[strings.ToLower(name)] = true
	return name
}

// untilComment splits text into words, and stops at the first word that begins with #.
func untilComment(text string) []string {
	words := strings.Fields(text)
	if i := slices.IndexFunc(words, func(w string) bool { return w[0] == '#' }); i >= 0 {
		return words[:i]
	}
	return words
}

// bridgeRule translates `topic PATTERN [DIRECTION [QOS [LOCAL-PREFIX [REMOTE-PREFIX]]]]`.
func (c *conversion) bridgeRule(b *connection, l line) {
	pattern, rest, _ := strings.Cut(l.text(), " ")
	if quoted, ok := strings.CutPrefix(l.text(), `"`); ok && strings.Contains(quoted, `"`) {
		pattern, rest, _ = strings.Cut(quoted, `"`)
	}
	w := append(untilComment(rest), "", "", "", "")
	direction := strings.ToLower(cmp.Or(w[0], "out"))
	qos := line{rest: w[1]}.number64()
	prefixes := [2]string{strings.TrimPrefix(w[2], `""`), strings.TrimPrefix(w[3], `""`)}
	local := prefixes[0] + pattern
	remote := prefixes[1] + pattern
	switch {
	case !slices.Contains([]string{"out", "in", "both"}, direction):
		c.fault(l, "the direction must be out, in or both")
		return
	case qos < 0 || qos > 2:
		c.fault(l, "the QoS must be 0, 1 or 2")
		return
	case local == "" || remote == "":
		c.fault(l, "an empty pattern needs both prefixes")
		return
	}
	for _, filter := range []string{local, remote} {
		if f, err := topic.ParseFilter(filter); err != nil || f.Shared() {
			c.note(l, "it is left out, because a bridge cannot have the filter %q. Does a prefix lack its slash?", filter)
			return
		}
	}
	for _, prefix := range prefixes {
		if prefix != "" && pattern != "" && !strings.HasSuffix(prefix, "/") && !strings.HasPrefix(pattern, "/") {
			c.note(l, "the prefix %q has no trailing slash, so the filter is %q, as in Mosquitto", prefix, prefix+pattern)
		}
	}
	b.rules[direction] = append(b.rules[direction], setting{fmt.Sprintf("{local: %q, remote: %q, qos: %d}", local, remote, qos), l})
	b.matchesProbes = b.matchesProbes || (direction != "in" && topic.Match(local, probeid.Mark+"/any"))
	b.waits = b.waits || (qos > 0 && direction != "in")
}

// bridgeAddresses translates the addresses and the options for TLS.
func (c *conversion) bridgeAddresses(b *connection) {
	secure := b.own["bridge_cafile"].key != "" || b.own["bridge_capath"].key != "" || b.own.is("bridge_tls_use_os_certs")
	scheme := map[bool]string{false: "mqtt://", true: "mqtts://"}[secure]
	at := b.own["address"]
	var urls []string
	for _, host := range untilComment(at.rest) {
		port := int64(1883) // also with TLS
		if i := strings.LastIndexByte(host, ':'); i >= 0 {
			port = line{rest: host[i+1:]}.number64()
			host = host[:i]
		}
		if port < 1 || port > 65535 || strings.ContainsAny(host, "@/") {
			c.fault(at, "write HOST:PORT, with a port between 1 and 65535")
		}
		urls = append(urls, strconv.Quote(scheme+net.JoinHostPort(strings.Trim(host, "[]"), strconv.FormatInt(port, 10))))
	}
	b.set("url", "["+strings.Join(urls, ", ")+"]", at)
	if !secure {
		c.noteEach(b.own, "it has no effect without bridge_cafile or bridge_capath: the bridge does not use TLS",
			"bridge_certfile", "bridge_keyfile", "bridge_alpn")
		return
	}
	var authorities []string
	for _, key := range []string{"bridge_cafile", "bridge_capath"} {
		if l, ok := b.own[key]; ok {
			authorities = append(authorities, strconv.Quote(c.file(l)))
			at = l
		}
	}
	if authorities != nil {
		b.set("ca", "["+strings.Join(authorities, ", ")+"]", at)
		c.noteEach(b.own, "the bridge trusts only `ca`. Remove it to trust the system CAs", "bridge_tls_use_os_certs")
	}
	for _, key := range []string{"cert", "key"} {
		if l, ok := b.own["bridge_"+key+"file"]; ok {
			b.set(key, scalar(c.file(l)), l)
		}
	}
	if l, ok := b.own["bridge_alpn"]; ok {
		b.set("alpn", "["+strconv.Quote(l.text())+"]", l)
	}
	if b.own.is("bridge_insecure") { // `insecure` would accept any authority, too
		c.note(b.own["bridge_insecure"], "the bridge checks the name in the certificate. If it differs, set `server_name`")
	}
}

// bridgeClientID sets and returns the client identifier that Mosquitto would use, so that the bridge keeps its session
// on the remote broker.
func (c *conversion) bridgeClientID(b *connection, o Options) string {
	at, ok := b.own["remote_clientid"]
	id := at.text()
	if !ok {
		host, _ := os.Hostname() // the note shows the result
		at = b.at
		id = cmp.Or(o.Host, host) + "." + b.at.word()
		c.note(at, "`client_id` is %s, as in Mosquitto on this machine. Change it if Mosquitto runs on another one or in a container", id)
	}
	b.set("client_id", strconv.Quote(id), at)
	if !b.own.is("cleansession") {
		b.set("expect_session", "true", at)
	}
	return id
}

func (c *conversion) bridgeState(b *connection, clientID string) {
	at, named := b.own["notification_topic"]
	local := b.own.is("notifications_local_only")
	if b.own.isOff("notifications") || (local && !named) { // the broker always has the usual topic
		return
	}
	b.set("state_topic", strconv.Quote(cmp.Or(at.text(), "$SYS/broker/connection/"+clientID+"/state")), at)
	if local {
		b.set("will", "false", b.own["notifications_local_only"])
	}
}

func (c *conversion) bridgeLogin(b *connection, o Options) []File {
	user, ok := b.own["remote_username"]
	if !ok {
		c.noteEach(b.own, "it has no effect without remote_username", "remote_password")
		return nil
	}
	b.set("username", strconv.Quote(user.text()), user)
	at := b.own["remote_password"]
	if at.text() == "" {
		return nil
	}
	if o.Output == "" {
		b.set("password", fmt.Sprintf("{file: %q}", b.name+"-password"), at)
		c.note(at, "write it to the file %s-password next to the configuration, or use --output to do this for you", b.name)
		return nil
	}
	f := File{Name: o.beside("-" + b.name + "-password"), Text: []byte(at.text() + "\n"), Secret: true}
	b.set("password", fmt.Sprintf("{file: %q}", f.Name), at)
	return []File{f}
}

func (c *conversion) bridgeProtocol(b *connection) {
	switch at := b.own["bridge_protocol_version"]; at.word() {
	case "": // the bridge finds the best one
	case "mqttv50":
		b.set("version", `"5.0"`, at)
	case "mqttv31":
		c.note(at, "the bridge uses MQTT 3.1.1")
		fallthrough
	case "mqttv311":
		b.set("version", `"3.1.1"`, at)
	default:
		c.fault(at, "the value must be mqttv50, mqttv311 or mqttv31")
	}
	if b.own.isOff("try_private") {
		b.set("bridge_flag", "false", b.own["try_private"])
	}
	if b.own.is("cleansession") {
		b.set("clean_session", "true", b.own["cleansession"])
	}
	if b.own.isOff("bridge_outgoing_retain") {
		b.set("retain", "false", b.own["bridge_outgoing_retain"])
	}
	if at := b.own["bridge_max_packet_size"]; at.number64() > 0 {
		b.set("max_size", strconv.FormatInt(min(at.number64(), 256<<20), 10), at)
	}
	at := b.own["keepalive_interval"]
	seconds := int64(60)
	if at.key != "" {
		seconds = min(max(at.number64(), 5), 18*3600)
	}
	b.set("keep_alive", strconv.FormatInt(seconds, 10)+"s", at)
}

// noteBridge explains the options that are not translated.
func (c *conversion) noteBridge(b *connection) {
	if clean := cmp.Or(b.own["local_cleansession"], b.own["cleansession"]); clean.yes() && b.waits {
		c.note(clean, "outgoing messages now wait while the remote broker is offline. Give rules `qos: 0` or `max_age` to avoid stale ones")
	}
	if at := b.own["start_type"]; at.key != "" && at.word() != "automatic" {
		c.note(at, "the bridge stays connected and reconnects after a failure")
	}
	c.noteEach(b.own, "the local ACL does not apply to a bridge: its rules and `except` control what is forwarded",
		"local_username", "local_password")
	c.noteEach(b.own, "the bridge reconnects with backoff and tries its addresses in turn", "restart_timeout", "round_robin")
	if b.own.is("bridge_require_ocsp") {
		c.note(b.own["bridge_require_ocsp"], "the bridge does not check whether the remote broker's certificate is revoked")
	}
	if at, ok := b.own["local_clientid"]; ok {
		c.note(at, "to keep the bridge's queue, run `myelin store import` with --bridge %s", phrase.ShellWord(b.name+"="+at.text()))
	}
	c.noteEach(b.own, "a bridge has no such setting", "bridge_bind_address", "bridge_tls_version", "bridge_ciphers",
		"bridge_ciphers_tls1.3", "bridge_max_topic_alias", "bridge_receive_maximum", "bridge_session_expiry_interval",
		"bridge_tcp_keepalive", "bridge_tcp_user_timeout", "bridge_attempt_unsubscribe", "bridge_reload_type")
}
