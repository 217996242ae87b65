package metrics

import (
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// broker adds the metrics of a broker, in the order of docs/reference/metrics.md. Client identifiers and topics are
// never labels, because their number is unlimited.
func (s *scrape) broker(f *broker.Stats, inflight int, o Options) {
	s.connections(f)
	s.messages(f, inflight)
	s.state(f)
	s.access(f, o)
	s.certificates(f)
	s.reloads(o.Reloads)
}

func (s *scrape) connections(f *broker.Stats) {
	connected := s.metric("connections", "Connected clients.", "listener")
	for _, l := range f.Listeners {
		connected.add(float64(l.Connected), l.URL)
	}
	s.value("connections_max", float64(f.MostClients),
		"Number of clients that fit: limits.max_connections, or fewer if there are too few file descriptors.")
	s.value("connections_pending", float64(f.Connecting), "Connections without a successful CONNACK yet.")
	s.value("sockets", float64(f.Sockets), "Network connections in any state, from accept to close.")
	s.value("connects_total", float64(f.Connects), "Clients that got a successful CONNACK.")
	refused := s.metric("connections_refused_total",
		"Connections that ended without a successful CONNACK, by its reason code, or by the reason why there was none.", "reason")
	for reason, n := range f.RefusedFor {
		refused.add(float64(n), reason)
	}
	s.value("connections_crowded_total", float64(f.Crowded), "Silent connections that were closed early because there were too many.")
	s.value("session_takeovers_total", float64(f.Takeovers),
		"Connections that were replaced by another one with the same client identifier.")
}

func (s *scrape) messages(f *broker.Stats, inflight int) {
	in := s.metric("messages_received_total",
		"PUBLISH packets from clients; listener=\"broker\" counts wills and messages of the API.", "listener", "qos")
	out := s.metric("messages_sent_total", "PUBLISH packets to clients.", "listener", "qos")
	bytesIn := s.metric("payload_received_bytes_total", "Bytes of the payloads of received messages.", "listener", "qos")
	bytesOut := s.metric("payload_sent_bytes_total", "Bytes of the payloads of sent messages.", "listener", "qos")
	traffic := func(t broker.Traffic, listener string) {
		for q, qos := range []string{"0", "1", "2"} {
			in.add(float64(t.In[q]), listener, qos)
			out.add(float64(t.Out[q]), listener, qos)
			bytesIn.add(float64(t.BytesIn[q]), listener, qos)
			bytesOut.add(float64(t.BytesOut[q]), listener, qos)
		}
	}
	for _, l := range f.Listeners {
		traffic(l.Traffic, l.URL)
	}
	traffic(f.Own, "broker")

	dropped := s.metric("messages_dropped_total",
		"Messages that were not delivered to a subscriber, by reason. The log has the first one of each client.", "reason")
	for _, why := range broker.DropReasons() {
		dropped.add(float64(f.Dropped[why.String()]), why.String())
	}
	delivery := s.histogram("delivery_duration_seconds", latency,
		"Time from the arrival of a message until it is sent to a subscriber: path=\"direct\" without waiting, "+
			"path=\"queued\" after waiting for the store or the client.", "path")
	delivery.addHistogram(snapshot(f.Direct), "direct")
	delivery.addHistogram(snapshot(f.Later), "queued")
	s.value("inflight_messages", float64(inflight), "QoS 1 and 2 messages that are sent and not acknowledged.")
	s.value("queued_messages", float64(f.Queued), "Messages in the queues of sessions.")
	s.value("queued_bytes", float64(f.QueuedBytes), "Bytes of their topics and payloads.")

	packetsIn := s.metric("packets_received_total", "Control packets from clients.", "type")
	packetsOut := s.metric("packets_sent_total", "Control packets to clients.", "type")
	for t := packet.CONNECT; t <= packet.AUTH; t++ {
		packetsIn.add(float64(f.TypesIn[t]), t.String())
		packetsOut.add(float64(f.TypesOut[t]), t.String())
	}
	s.value("packets_invalid_total", float64(f.BadPackets),
		"Malformed packets and protocol errors of connected clients. Each ended its connection.")
	s.value("network_received_bytes_total", float64(f.BytesIn), "Bytes read from connections.")
	s.value("network_sent_bytes_total", float64(f.BytesOut), "Bytes written to connections.")
}

// state adds the metrics of sessions, of the load and of the store.
func (s *scrape) state(f *broker.Stats) {
	s.value("sessions", float64(f.Sessions), "Sessions of connected and absent clients.")
	s.value("sessions_expired_total", float64(f.SessionsExpired), "Expired sessions.")
	s.value("subscriptions", float64(f.Subscriptions), "Subscriptions, including shared ones.")
	s.value("shared_subscriptions", float64(f.Shared), "Members of shared subscriptions.")
	s.value("retained_messages", float64(f.Retained), "Retained messages.")
	s.value("retained_bytes", float64(f.RetainedBytes), "Bytes of their topics and payloads.")

	load := s.metric("load_state",
		"1 for the current load state. crowded: new clients wait; busy: new clients are refused; "+
			"shedding: QoS 0 messages are dropped, too. The log has the reason.", "state")
	for _, state := range []string{"ok", "crowded", "busy", "shedding"} {
		load.add(truth(f.Load.String() == state), state)
	}
	s.value("memory_bytes", float64(f.Memory), "Memory in use that counts against limits.memory.")
	s.value("quota_slowed_total", float64(f.Slowed), "Pauses in reading from a client that exceeded its quota.")
	s.value("quota_disconnected_total", float64(f.OverQuota), "Clients that were disconnected because they exceeded their quota.")
	s.value("sessions_flapping_total", float64(f.Flapping),
		"Delayed connections of clients that reconnect too often, or that share a client identifier.")

	store := s.metric("store_state",
		"1 for the current state of the store. full: messages that must be stored are refused; "+
			"failed: nothing that must be stored is acknowledged.", "state")
	for _, state := range []string{"ok", "full", "failed"} {
		store.add(truth(f.Store == state), state)
	}
	commits := s.histogram("store_commit_duration_seconds", latency, "Time to write a group of messages and have the disk confirm it.")
	commits.addHistogram(snapshot(f.Commits))
	committed := s.histogram("store_commit_messages", octaves{0, 12},
		"Queued messages in such a group. It can also contain retained messages and changes of sessions.")
	committed.addHistogram(snapshot(f.Committed))
	free := s.metric("disk_free_bytes", "Free space on the disk of the data directory. Absent without one.")
	if f.DiskFree >= 0 {
		free.add(float64(f.DiskFree))
	}
	s.value("loop_lag_seconds", f.LoopLag.Seconds(), "Current delay of the slowest event loop.")
}

func (s *scrape) access(f *broker.Stats, o Options) {
	authentications := s.metric("authentications_total",
		"Authentications, by the method that decided and its result: accepted, refused, "+
			"or failed if it could not decide.", "method", "result")
	if o.Auth != nil {
		for _, c := range o.Auth() {
			authentications.add(float64(c.N), c.Method, c.Result)
		}
	}
	decisions := s.metric("authorization_decisions_total",
		"Decisions of the access rules: allowed, denied by a rule, or denied because no_rule matched. "+
			"Repeated messages of a client to one topic need one decision.", "action", "result")
	if o.Rules != nil {
		for _, c := range o.Rules() {
			decisions.add(float64(c.N), c.Action, c.Result)
		}
	}
	denied := s.metric("authorization_denied_total", "Denied messages and topic filters.", "action")
	denied.add(float64(f.DeniedPublishes), "publish")
	denied.add(float64(f.DeniedSubscriptions), "subscribe")
	s.value("subscriptions_revoked_total", float64(f.Revoked), "Subscriptions that were suspended because the access rules changed.")
}

func (s *scrape) certificates(f *broker.Stats) {
	s.value("tls_handshakes_total", float64(f.Handshakes), "Successful TLS handshakes. Failed ones count as refused connections.")
	certificate := s.metric("tls_certificate_expiry_timestamp_seconds",
		"When the first certificate of a listener expires, in Unix time.", "listener")
	revocation := s.metric("tls_revocation_list_expiry_timestamp_seconds",
		"When the first revocation list of a listener expires, in Unix time. Then clients of its authority are refused, "+
			"unless crl_mode is lenient.", "listener")
	faulty := s.metric("tls_certificate_fault",
		"1: the certificate files have an error, and the listener uses their previous content.", "listener")
	for _, l := range f.Listeners {
		certificate.addTime(l.CertificateEnd, l.URL)
		revocation.addTime(l.RevocationEnd, l.URL)
		if l.CertificateFault || !l.CertificateEnd.IsZero() {
			faulty.add(truth(l.CertificateFault), l.URL)
		}
	}
}

func (s *scrape) reloads(get func() Reloads) {
	successful := s.metric("config_last_reload_successful",
		"0: the last reload found an error in the configuration, or in a file that it names, and changed nothing.")
	since := s.metric("config_last_reload_success_timestamp_seconds", "When the configuration in effect was read, in Unix time.")
	failed := s.metric("config_reload_failures_total", "Failed reloads.")
	if get != nil {
		r := get()
		successful.add(truth(r.Successful))
		since.add(float64(r.Since.UnixNano()) / float64(time.Second))
		failed.add(float64(r.Failed))
	}
}
