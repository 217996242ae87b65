package api

import (
	"net/http"
	"slices"
)

// Operations returns the table of everything that the API can do.
func Operations() []Operation {
	return slices.Concat(
		brokerOperations(), recordedOperations(), identityOperations(), forwardOperations(), monitorOperations(), watchlistOperations(),
	)
}

func brokerOperations() []Operation {
	const get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	return []Operation{
		op("whoami", get, "/session", Open, "Show who is asking, and whether this program is healthy.", whoami),
		op("log-in", post, "/session", Open, "Exchange the code of a link from open for a session.", logIn),
		op("log-out", del, "/session", Open,
			"End the session that sends this request, with its streams. An API token stays valid.", logOut),
		op("open", post, "/session/link", Admin,
			"Create a link to the web page that logs you in. It works once, for 10 minutes. "+
				"If a token or a login asks for the link, the new login ends with it.", openPage),
		op("end-logins", del, "/session/all", Admin, "End all logins that links from open have given. Tokens stay valid.", endLogins),
		op("stream", get, "/stream", Read,
			"Send the answers of other operations as server-sent events, again whenever they change.", stream),
		op("clients", get, "/clients", Read, "List connected clients, and the sessions of absent ones.", clients),
		op("client", get, "/clients/{client_id}", Read, "Show everything about one client, and why its last connections ended.", client),
		op("traffic", get, "/clients/{client_id}/traffic", Read,
			"Show a client's messages per second in the last 15 minutes. "+
				"They are measured from the first request on, as long as requests follow.",
			clientTraffic),
		op("trouble", get, "/trouble", Read,
			"List clients that need attention: they lose messages, cannot connect, or are disconnected often.", trouble),
		op("disconnect", post, "/clients/{client_id}/disconnect", Operate, "End a client's connection. Its session stays.", disconnect),
		op("end-session", del, "/sessions/{client_id}", Operate, "End the session of an absent client, and delete its queue.", endSession),
		op("purge", del, "/sessions", Operate, "End sessions of absent clients, selected by time or queue size.", purge),
		op("subscriptions", get, "/subscriptions", Read,
			"List subscriptions: all, those of a client, or those that match a topic.", subscriptions),
		op("retained", get, "/retained", Read, "List retained messages by topic filter.", retained),
		op("clear-retained", del, "/retained", Operate,
			"Remove retained messages by topic filter. Subscribers get the empty message that removes each one.",
			clearRetained),
		op("topics", get, "/topics", Read,
			"List topics by level, with their rates and last messages. "+
				"Rates are collected from the first request until half a minute after the last one.", topics),
		op("topic-history", get, "/topics/history", Read,
			"Show numbers in the payloads of some topics over time. "+
				"They are collected from the first request until five minutes after the last one.", topicHistory),
		op("topic-messages", get, "/topics/messages", Read,
			"List the last 20 messages of a topic with their properties, newest first. "+
				"They are collected from the first request on, as long as requests follow.", topicMessages),
		op("flows", get, "/flows", Read,
			"Show who sends what to whom: publishers, topics and subscribers with the rates between them. "+
				"They are collected from the first request until half a minute after the last one.", flows),
		op("publishers", get, "/publishers", Read,
			"List clients that publish repeatedly, the silent ones first. "+
				"Up to 10,000 are collected from the first request until half a minute after the last one.", publishers),
		op("publish", post, "/publish", Operate, "Publish a message. The answer comes when the message is stored.", publish),
		op("ends", get, "/ends", Read, "List the last refused and broken connections.", ends),
		op("rules", get, "/access/rules", Admin, "List the access rules in effect, in the order in which they are checked.", rules),
		op("users", get, "/access/users", Admin,
			"List the stored users, and those that the password file and the access rules name.", users),
		op("explain", get, "/access/explain", Admin,
			"Show whether a client may publish or subscribe to a topic, and which rule decides.", explain),
		op("denied", get, "/access/denied", Admin,
			"List the topics that a user has recently tried to use, and that the access rules still forbid.", denied),
		op("why", get, "/why", Admin,
			"Explain why a client does not get the messages of a topic, the most likely cause first. It looks at what "+
				"subscriber and publisher have done recently, on all nodes.", why),
		op("tap", get, "/tap", Admin,
			"Show the packets of clients while they happen, behind TLS, too. Passwords and tokens are hidden.", tapPackets),
		op("trace", get, "/trace", Admin,
			"Follow single messages from their publishers to the acknowledgements of all subscribers, with times.", trace),
		op("listeners", get, "/listeners", Read, "List the listeners and their connections.", listeners),
		op("limits", get, "/limits", Read, "List the limits for all clients together, and their use.", limits),
		op("memory", get, "/memory", Read, "List what uses memory, and the clients with the largest queues.", memory),
		op("stats", get, "/stats", Read, "Show counters of the broker, with dropped messages by reason.", stats),
		op("history", get, "/history", Read, "Show the figures of the broker over time.", history),
		op("config", get, "/config", Read, "List the configuration in effect, without secrets.", settings),
		op("state", get, "/store", Read, "Show what the broker stores, and where.", state),
		op("queues", get, "/store/queues", Read, "List the sessions with the largest queues.", queues),
		op("backup", post, "/store/backup", Admin, "Copy the data directory while the broker runs.", backup),
		op("leaf", get, "/leaf", Read, "Show the line from this leaf to its cluster, and how many messages wait.", leafStatus),
		op("cluster", get, "/cluster", Read, "List the nodes of the cluster, with their roles, states and lag.", nodes),
		op("cluster-drain", post, "/cluster/nodes/{node}/drain", Admin,
			"Move the clients of a node to the others. It takes no clients until it is resumed or restarted.", drainNode),
		op("cluster-resume", del, "/cluster/nodes/{node}/drain", Admin, "Let a drained node take clients again.", resumeNode),
		op("cluster-remove", del, "/cluster/nodes/{node}", Admin,
			"Remove a stopped node for good. A majority must run, and at least three nodes.", removeNode),
		op("cluster-verify", post, "/cluster/verify", Admin,
			"Check that all nodes have the same sessions, queues and retained messages.", verifyNodes),
	}
}

func monitorOperations() []Operation {
	const get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	return []Operation{
		monitorOp("problems", get, "/monitor/problems", Read,
			"List current problems: probes that fail or do not run, the cause, and who was notified.", problems),
		monitorOp("probes", get, "/monitor/probes", Read, "List the monitor's probes, and their state at each location.", probes),
		monitorOp("probe", get, "/monitor/probes/{probe}", Read,
			"Show a probe's settings, its alerts, and its state at each location.", probeDetails),
		monitorOp("figures", get, "/monitor/figures", Read,
			"Summarize the runs of a period: availability, and percentiles of a phase.", figures),
		monitorOp("timeline", get, "/monitor/timeline", Read,
			"Show the runs of a period in steps of equal length, as columns for charts.", timeline),
		monitorOp("summary", get, "/monitor/summary", Read,
			"Compare the last hour, day, week and month with the same time before.", summary),
		monitorOp("runs", get, "/monitor/runs", Read, "List runs of probes, newest first. Failed ones have their packets.", runs),
		monitorOp("run", get, "/monitor/runs/{key}", Read, "Show one run of the history.", run),
		monitorOp("export", get, "/monitor/export", Read,
			"Export all runs of a period, oldest first, for a spreadsheet or a program.", export),
		monitorOp("devices", get, "/monitor/devices", Read,
			"List the devices that probes listen to: when each was last heard, and which are silent or offline.",
			devices),
		monitorOp("forget-device", del, "/monitor/probes/{probe}/devices", Operate,
			"Stop reporting a device that no longer exists. It counts again if it returns.", forgetDevice),
		op("late-devices", get, "/monitor/devices/late", Read,
			"Count devices by how long they have been silent, and list those that are the most overdue.", lateDevices),
		monitorOp("events", get, "/monitor/events", Read,
			"List state changes of probes, alerts, notifications and silences, newest first.", events),
		monitorOp("export-events", get, "/monitor/events/export", Read,
			"Export all events, oldest first, for a spreadsheet or a program.", exportEvents),
		monitorOp("run-probe", post, "/monitor/probes/{probe}/run", Operate, "Run a probe now, here or at an agent.", runNow),
		op("test", post, "/monitor/test", Operate,
			"Test any MQTT server once, from here. The answer has the phases and the packets.", testAddress),
		monitorOp("purge-runs", del, "/monitor/runs", Operate,
			"Exclude the runs of a period from the availability. They stay in the history.", purgeRuns),
		monitorOp("alerts", get, "/monitor/alerts", Read, "List alerts that are pending or firing.", alerts),
		monitorOp("objectives", get, "/monitor/objectives", Read, "List objectives, and what is left of their error budgets.", objectives),
		monitorOp("silences", get, "/monitor/silences", Read, "List silences: periods in which some alerts are not sent.", silences),
		monitorOp("silence", post, "/monitor/silences", Operate,
			"Silence some alerts for a while. Alerts that still fire afterwards are sent then.", silence),
		monitorOp("end-silence", del, "/monitor/silences/{id}", Operate, "End a silence early.", endSilence),
		monitorOp("maintenance", get, "/monitor/maintenance", Read,
			"List current and planned maintenance, at most 1000 windows.", maintenance),
		monitorOp("deliveries", get, "/monitor/deliveries", Read, "List notifications and their results, newest first.", deliveries),
		op("agents", get, "/monitor/agents", Read,
			"List the locations where probes run: this monitor and its agents, and what runs there.", agents),
		monitorOp("status", get, "/monitor/status", Read,
			"Show the data for a status page: services, 90 days of availability, incidents.", statusPage),
	}
}
