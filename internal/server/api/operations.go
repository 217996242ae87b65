package api

import (
	"net/http"
	"slices"
)

// Table returns the built-in operations plus the operations that the given parts add. The parts do not have to be
// running.
func Table(parts ...func(*Options)) []Operation {
	var o Options
	for _, extend := range parts {
		extend(&o)
	}
	return slices.Concat(Operations(), o.Operations)
}

// Operations returns the built-in operations for the server and the broker. Parts add more through Hooks.Operations.
func Operations() []Operation {
	const get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	return []Operation{
		Op("whoami", get, "/session", Open, "Show the caller's identity and whether Myelin is healthy.", whoami).With(Standalone),
		Op("log-in", post, "/session", Open, "Exchange the code from a login link for a session.", logIn).With(Standalone),
		Op("log-out", del, "/session", Open,
			"End the caller's session and its streams. An API token stays valid.", logOut).With(Standalone),
		Op("open", post, "/session/link", Admin,
			"Create a login link for the web UI. The link is single-use and expires in 10 minutes. "+
				"If a token or login requests it, the new login expires when that token or login does.", openPage).With(Standalone),
		Op("end-logins", del, "/session/all", Admin,
			"Log out all web UI sessions that were opened with a login link. Tokens stay valid.", endLogins).With(Standalone),
		Op("stream", get, "/stream", Read,
			"Stream the responses of other operations as server-sent events, updated whenever they change.", stream).With(Standalone),
		Op("clients", get, "/clients", Read,
			"List connected clients and offline sessions. Myelin's own clients appear only in searches.", clients),
		Op("client", get, "/clients/{client_id}", Read, "Show a client's details and recent disconnect reasons.", client),
		Op("traffic", get, "/clients/{client_id}/traffic", Read,
			"Show a client's message rates over the last 15 minutes. "+
				"Measurement starts with the first request and continues while requests keep coming.",
			clientTraffic),
		Op("trouble", get, "/trouble", Read,
			"List client and device problems, most severe first: alarms, refusals, losses, broken connections.", trouble),
		Op("disconnect", post, "/clients/{client_id}/disconnect", Operate, "Disconnect a client. Its session is kept.", disconnect),
		Op("end-session", del, "/sessions/{client_id}", Operate, "Delete an offline client's session and queue.", endSession),
		atClient(Op("withdraw", del, "/clients/{client_id}/queue", Operate,
			"Remove waiting messages from a client's queue. Its session is kept. Messages that were already sent stay.",
			withdraw)).With(Slow | Strict),
		Op("purge", del, "/sessions", Operate, "Delete offline sessions, selected by time offline or queue size.", purge),
		Op("subscriptions", get, "/subscriptions", Read,
			"List subscriptions, optionally filtered by client or topic.", subscriptions),
		atClient(Op("subscribe", post, "/clients/{client_id}/subscriptions", Operate,
			"Add a subscription to the persistent session of an online or offline client. Its user's permissions apply.", subscribe)),
		atClient(Op("unsubscribe", del, "/clients/{client_id}/subscriptions", Operate,
			"Remove a subscription from the persistent session of an online or offline client.", unsubscribe)),
		Op("retained", get, "/retained", Read, "List retained messages by topic filter.", retained),
		Op("clear-retained", del, "/retained", Operate,
			"Remove retained messages by topic filter. Subscribers receive an empty message for each one.",
			clearRetained),
		publishOperation(),
		requestOperation(),
		Op("outcomes", get, "/outcomes", Read,
			"List what became of tracked messages for each recipient, newest message first.", outcomes).With(ForUsers),
		Op("tracked", get, "/outcomes/messages", Read,
			"List tracked messages, newest first, with the number of recipients in each state.", trackedMessages).With(ForUsers),
		Op("rollout", get, "/outcomes/rollout", Read,
			"Show how far tracked messages have come: the counts, the acknowledgements over time, and the recipients.", rollout),
		Op("withdraw-tracked", del, "/outcomes/waiting", Operate,
			"Remove tracked messages from all clients' queues, and delete their retained copies. Messages that were already sent stay.",
			withdrawTracked).With(Slow | Strict | ForUsers),
		Op("ends", get, "/ends", Read, "List recently refused and broken connections.", ends),
		Op("rules", get, "/access/rules", Admin, "List the active ACL rules in evaluation order.", rules),
		Op("users", get, "/access/users", Admin,
			"List users from the store, the password file and the ACL.", users),
		Op("explain", get, "/access/explain", Admin,
			"Show whether a client may publish or subscribe to a topic, and which rule decides.", explain),
		Op("denied", get, "/access/denied", Admin,
			"List topics that a user recently tried to use and that the ACL still denies.", denied),
		Op("listeners", get, "/listeners", Read, "List the listeners and their connections.", listeners),
		Op("limits", get, "/limits", Read, "List broker-wide limits and current usage.", limits),
		Op("memory", get, "/memory", Read, "Show memory usage and the clients with the largest queues.", memory),
		Op("stats", get, "/stats", Read, "Show broker counters, including dropped messages by reason.", stats),
		Op("config", get, "/config", Read, "Show the active configuration, without secrets.", settings),
		Op("reload", post, "/config/reload", Admin,
			"Reload the configuration and show what changed. If it is invalid, nothing changes.", reloadNow),
		Op("authority", get, "/access/authority", Read,
			"Print the certificate of the broker's built-in CA, for devices to trust.", authority),
		Op("state", get, "/store", Read, "Show what the broker stores, and where.", state),
		Op("queues", get, "/store/queues", Read, "List the sessions with the largest queues.", queues),
		Op("backup", post, "/store/backup", Admin, "Back up the data directory while the broker is running.", backup).With(Slow),
		Op("backup-link", post, "/store/backup/link", Admin,
			"Create a backup and a link to download it as a ZIP archive. The single-use link needs no token and expires after a minute.",
			backupLink).With(Slow),
	}
}
