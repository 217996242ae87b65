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
		Op("whoami", get, "/session", Open, "Show who is asking, and whether this program is healthy.", whoami).With(Standalone),
		Op("log-in", post, "/session", Open, "Exchange the code of a link from open for a session.", logIn).With(Standalone),
		Op("log-out", del, "/session", Open,
			"End the session that sends this request, with its streams. An API token stays valid.", logOut).With(Standalone),
		Op("open", post, "/session/link", Admin,
			"Create a link to the web page that logs you in. It works once, for 10 minutes. "+
				"If a token or a login asks for the link, the new login ends with it.", openPage).With(Standalone),
		Op("end-logins", del, "/session/all", Admin,
			"End all logins that links from open have given. Tokens stay valid.", endLogins).With(Standalone),
		Op("stream", get, "/stream", Read,
			"Send the answers of other operations as server-sent events, again whenever they change.", stream).With(Standalone),
		Op("clients", get, "/clients", Read,
			"List the clients that are online, and the sessions of offline ones. Only a search finds Myelin's own clients.", clients),
		Op("client", get, "/clients/{client_id}", Read, "Show everything about one client, and why its last connections ended.", client),
		Op("traffic", get, "/clients/{client_id}/traffic", Read,
			"Show a client's messages per second in the last 15 minutes. "+
				"They are measured from the first request on, as long as requests follow.",
			clientTraffic),
		Op("trouble", get, "/trouble", Read,
			"List what is wrong with clients and devices, the gravest first: alarms, refusals, losses, broken connections.", trouble),
		Op("disconnect", post, "/clients/{client_id}/disconnect", Operate, "End a client's connection. Its session stays.", disconnect),
		Op("end-session", del, "/sessions/{client_id}", Operate, "End the session of an offline client, and delete its queue.", endSession),
		Op("purge", del, "/sessions", Operate, "End sessions of offline clients, selected by time or queue size.", purge),
		Op("subscriptions", get, "/subscriptions", Read,
			"List subscriptions: all, those of a client, or those that match a topic.", subscriptions),
		atClient(Op("subscribe", post, "/clients/{client_id}/subscriptions", Operate,
			"Add a subscription to the durable session of a client, online or offline. The rights of its user apply.", subscribe)),
		atClient(Op("unsubscribe", del, "/clients/{client_id}/subscriptions", Operate,
			"Remove a subscription from the durable session of a client, online or offline.", unsubscribe)),
		Op("retained", get, "/retained", Read, "List retained messages by topic filter.", retained),
		Op("clear-retained", del, "/retained", Operate,
			"Remove retained messages by topic filter. Subscribers get the empty message that removes each one.",
			clearRetained),
		Op("publish", post, "/publish", Operate, "Publish a message. The answer comes when the message is stored.", publish),
		Op("ends", get, "/ends", Read, "List the last refused and broken connections.", ends),
		Op("rules", get, "/access/rules", Admin, "List the access rules in effect, in the order in which they are checked.", rules),
		Op("users", get, "/access/users", Admin,
			"List the stored users, and those that the password file and the access rules name.", users),
		Op("explain", get, "/access/explain", Admin,
			"Show whether a client may publish or subscribe to a topic, and which rule decides.", explain),
		Op("denied", get, "/access/denied", Admin,
			"List the topics that a user has recently tried to use, and that the access rules still forbid.", denied),
		Op("listeners", get, "/listeners", Read, "List the listeners and their connections.", listeners),
		Op("limits", get, "/limits", Read, "List the limits for all clients together, and their use.", limits),
		Op("memory", get, "/memory", Read, "List what uses memory, and the clients with the largest queues.", memory),
		Op("stats", get, "/stats", Read, "Show counters of the broker, with dropped messages by reason.", stats),
		Op("config", get, "/config", Read, "List the configuration in effect, without secrets.", settings),
		Op("reload", post, "/config/reload", Admin,
			"Read the configuration again, and show what has changed. If it has an error, nothing changes.", reloadNow),
		Op("authority", get, "/access/authority", Read,
			"Print the certificate of the broker's own authority, which devices trust.", authority),
		Op("state", get, "/store", Read, "Show what the broker stores, and where.", state),
		Op("queues", get, "/store/queues", Read, "List the sessions with the largest queues.", queues),
		Op("backup", post, "/store/backup", Admin, "Copy the data directory while the broker runs.", backup).With(Slow),
		Op("backup-link", post, "/store/backup/link", Admin,
			"Make a backup, and create a link that downloads it as a ZIP archive. The link needs no token, and works once, for a minute.",
			backupLink).With(Slow),
	}
}
