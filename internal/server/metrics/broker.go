package metrics

import (
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/packet"
)

// broker adds the metrics of a broker, in the order of docs/reference/metrics.md. Client identifiers and topics are
// never labels, because their number is unlimited.
func (s *Scrape) broker(f *broker.Stats, inflight int, o Options) {
	s.connections(f)
	s.messages(f, inflight)
	s.nearlyFullQueues(o.Broker)
	s.state(f)
	s.access(f, o)
	s.certificates(f)
	s.reloads(o.Reloads)
}

func (s *Scrape) connections(f *broker.Stats) {
	connected := s.Metric("connections", "Connected clients, including the broker's own probes.", "listener")
	for _, l := range f.Listeners {
		connected.Add(float64(l.Connected), l.URL)
	}
	s.Value("connections_max", float64(f.MostClients),
		"Maximum number of clients: limits.max_connections, or fewer if there are too few file descriptors.")
	s.Value("connections_pending", float64(f.Connecting), "Connections without a successful CONNACK yet.")
	s.Value("sockets", float64(f.Sockets), "Network connections in any state, from accept to close.")
	s.Value("connects_total", float64(f.Connects), "Clients that got a successful CONNACK.")
	refused := s.Metric("connections_refused_total",
		"Connections that ended without a successful CONNACK, by its reason code, or by the reason no CONNACK was sent.", "reason")
	for reason, n := range f.RefusedFor {
		refused.Add(float64(n), reason)
	}
	s.Value("connections_crowded_total", float64(f.Crowded),
		"Silent connections that were closed early, and TLS handshakes that failed, because there were too many.")
	s.Value("session_takeovers_total", float64(f.Takeovers),
		"Connections replaced by another connection with the same client ID.")
}

// nearlyFullQueues adds the number of such queues. b is nil if the metrics are only being declared.
func (s *Scrape) nearlyFullQueues(b *broker.Broker) {
	count := 0
	if b != nil {
		count = privileged.Of(b).NearlyFullQueues()
	}
	s.Value("queues_nearly_full", float64(count),
		"Queues of persistent sessions and forwards that have reached 80 % of what they may hold. In a cluster, each node counts all.")
}

func (s *Scrape) messages(f *broker.Stats, inflight int) {
	in := s.Metric("messages_received_total",
		"PUBLISH packets from clients; listener=\"broker\" counts wills and messages published through the API.", "listener", "qos")
	out := s.Metric("messages_sent_total", "PUBLISH packets to clients.", "listener", "qos")
	bytesIn := s.Metric("payload_received_bytes_total", "Payload bytes received.", "listener", "qos")
	bytesOut := s.Metric("payload_sent_bytes_total", "Payload bytes sent.", "listener", "qos")
	traffic := func(t broker.Traffic, listener string) {
		for q, qos := range []string{"0", "1", "2"} {
			in.Add(float64(t.In[q]), listener, qos)
			out.Add(float64(t.Out[q]), listener, qos)
			bytesIn.Add(float64(t.BytesIn[q]), listener, qos)
			bytesOut.Add(float64(t.BytesOut[q]), listener, qos)
		}
	}
	for _, l := range f.Listeners {
		traffic(l.Traffic, l.URL)
	}
	traffic(f.Own, "broker")

	dropped := s.Metric("messages_dropped_total",
		"Messages that were not delivered to a subscriber, by reason. The first for each client is logged.", "reason")
	for _, why := range broker.DropReasons() {
		dropped.Add(float64(f.Dropped[why.String()]), why.String())
	}
	delivery := s.Histogram("delivery_duration_seconds", Latency,
		"Time from the arrival of a message until it is sent to a subscriber: path=\"direct\" without waiting, "+
			"path=\"queued\" after waiting for the store or the client.", "path")
	delivery.AddHistogram(snapshot(f.Direct), "direct")
	delivery.AddHistogram(snapshot(f.Later), "queued")
	s.Value("inflight_messages", float64(inflight), "QoS 1 and 2 messages sent but not yet acknowledged.")
	s.Value("queued_messages", float64(f.Queued), "Messages in session queues.")
	s.Value("queued_bytes", float64(f.QueuedBytes), "Total size of these messages' topics and payloads, in bytes.")

	packetsIn := s.Metric("packets_received_total", "Control packets from clients.", "type")
	packetsOut := s.Metric("packets_sent_total", "Control packets to clients.", "type")
	for t := packet.CONNECT; t <= packet.AUTH; t++ {
		packetsIn.Add(float64(f.TypesIn[t]), t.String())
		packetsOut.Add(float64(f.TypesOut[t]), t.String())
	}
	s.Value("packets_invalid_total", float64(f.BadPackets),
		"Malformed packets and protocol errors from connected clients. Each one closed the connection.")
	s.Value("network_received_bytes_total", float64(f.BytesIn), "Bytes read from connections.")
	s.Value("network_sent_bytes_total", float64(f.BytesOut), "Bytes written to connections.")
}

// state adds the metrics of sessions, of the load and of the store.
func (s *Scrape) state(f *broker.Stats) {
	s.Value("sessions", float64(f.Sessions), "Sessions of connected and offline clients.")
	s.Value("sessions_expired_total", float64(f.SessionsExpired), "Expired sessions.")
	s.Value("subscriptions", float64(f.Subscriptions), "Subscriptions, including shared ones.")
	s.Value("shared_subscriptions", float64(f.Shared), "Members of shared subscriptions.")
	s.Value("retained_messages", float64(f.Retained), "Retained messages.")
	s.Value("retained_bytes", float64(f.RetainedBytes), "Total size of these messages' topics and payloads, in bytes.")

	load := s.Metric("load_state",
		"1 for the current load state. crowded: new clients wait; busy: new clients are refused; "+
			"shedding: QoS 0 messages are dropped, too. The reason is logged.", "state")
	for _, state := range []string{"ok", "crowded", "busy", "shedding"} {
		load.Add(Truth(f.Load.String() == state), state)
	}
	s.Value("memory_bytes", float64(f.Memory), "Memory in use that counts against limits.memory.")
	s.Value("quota_slowed_total", float64(f.Slowed), "Pauses in reading from a client that exceeded its quota.")
	s.Value("quota_disconnected_total", float64(f.OverQuota), "Clients that were disconnected because they exceeded their quota.")
	s.Value("sessions_flapping_total", float64(f.Flapping),
		"Delayed connections of clients that reconnect too often, or that share a client ID.")

	store := s.Metric("store_state",
		"1 for the current state of the store. full: messages that must be stored are refused; "+
			"failed: nothing that must be stored is acknowledged.", "state")
	for _, state := range []string{"ok", "full", "failed"} {
		store.Add(Truth(f.Store == state), state)
	}
	commits := s.Histogram("store_commit_duration_seconds", Latency, "Time to write a batch of messages and sync it to disk.")
	commits.AddHistogram(snapshot(f.Commits))
	committed := s.Histogram("store_commit_messages", Octaves{0, 12},
		"Queued messages per batch. A batch can also contain retained messages and session changes.")
	committed.AddHistogram(snapshot(f.Committed))
	free := s.Metric("disk_free_bytes", "Free space on the disk of the data directory. Absent without a data directory.")
	if f.DiskFree >= 0 {
		free.Add(float64(f.DiskFree))
	}
	s.Value("loop_lag_seconds", f.LoopLag.Seconds(), "Current delay of the slowest event loop.")
	s.Value("loop_moderated_seconds_total", f.LoopModerated.Seconds(),
		"Time for which the event loops have moderated their wake-ups. Its rate is between 0 and 1.")
}

func (s *Scrape) access(f *broker.Stats, o Options) {
	authentications := s.Metric("authentications_total",
		"Authentications, by the method that decided and its result: accepted, refused, "+
			"or failed if it could not decide.", "method", "result")
	if o.Auth != nil {
		for _, c := range o.Auth() {
			authentications.Add(float64(c.N), c.Method, c.Result)
		}
	}
	decisions := s.Metric("authorization_decisions_total",
		"ACL decisions: allowed, denied by a rule or a service, denied because no_rule matched, "+
			"or failed because a service did not decide. "+
			"Repeated messages from a client to the same topic count as one decision.", "action", "result")
	if o.Rules != nil {
		for _, c := range o.Rules() {
			decisions.Add(float64(c.N), c.Action, c.Result)
		}
	}
	denied := s.Metric("authorization_denied_total", "Denied messages and topic filters.", "action")
	denied.Add(float64(f.DeniedPublishes), "publish")
	denied.Add(float64(f.DeniedSubscriptions), "subscribe")
	s.Value("subscriptions_revoked_total", float64(f.Revoked), "Subscriptions that were suspended because the ACL changed.")
}

func (s *Scrape) certificates(f *broker.Stats) {
	s.Value("tls_handshakes_total", float64(f.Handshakes), "Successful TLS handshakes. Failed ones count as refused connections.")
	s.Certificate("", time.Time{}, false) // declares the metrics
	revocation := s.Metric("tls_revocation_list_expiry_timestamp_seconds",
		"Earliest expiry of a listener's revocation lists, in Unix time. After that, clients of that CA are refused, "+
			"unless crl_mode is lenient.", "listener")
	for _, l := range f.Listeners {
		s.Certificate(l.URL, l.CertificateEnd, l.CertificateFault)
		revocation.AddTime(l.RevocationEnd, l.URL)
	}
}

// Certificate adds the state of a listener's certificates, if it has any.
func (s *Scrape) Certificate(listener string, end time.Time, fault bool) {
	if s.certificateEnd == nil {
		s.certificateEnd = s.Metric("tls_certificate_expiry_timestamp_seconds",
			"Earliest expiry of a listener's certificates, in Unix time. The listener named cluster serves the other nodes.", "listener")
		s.certificateFault = s.Metric("tls_certificate_fault",
			"1: the certificate files have an error, and the listener uses their previous content.", "listener")
	}
	s.certificateEnd.AddTime(end, listener)
	if fault || !end.IsZero() {
		s.certificateFault.Add(Truth(fault), listener)
	}
}

func (s *Scrape) reloads(get func() Reloads) {
	successful := s.Metric("config_last_reload_successful",
		"0: the last reload found an error in the configuration, or in a file that it names, and changed nothing.")
	since := s.Metric("config_last_reload_success_timestamp_seconds", "When the current configuration was loaded, in Unix time.")
	failed := s.Metric("config_reload_failures_total", "Failed reloads.")
	if get != nil {
		r := get()
		successful.Add(Truth(r.Successful))
		since.Add(float64(r.Since.UnixNano()) / float64(time.Second))
		failed.Add(float64(r.Failed))
	}
}
