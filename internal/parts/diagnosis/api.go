package diagnosis

import (
	"net/http"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// API serves the HTTP operations for diagnosis. The zero value is ready to use. An idle API puts no load on the broker.
type API struct {
	// Forwards lets the operation "why" answer questions about bridges and sinks. It may be nil.
	Forwards *forward.Set
	// Records lets "why" look back beyond a restart. A later part sets it. It may be nil.
	Records Records
	// Recorded lets the list of topics include those of the history. It may be nil.
	Recorded TopicSource
	// LostSpans counts the spans that have not reached the collector, or that it has rejected.
	LostSpans atomic.Uint64

	traffic  observing
	recorded recordedCache
	taps     atomic.Int32 // viewers of tap and trace
}

// Extend adds the diagnosis operations to an HTTP server.
func (a *API) Extend(o *api.Options) {
	o.Operations = append(o.Operations, a.operations()...)
	a.traffic.broker = o.Broker
	o.OnClose = append(o.OnClose, a.traffic.close)
	o.Routes = append(o.Routes, func(s *api.Server) { s.HandleForNodes("GET "+factsPath, api.Admin, serveFacts(s)) })
}

func (a *API) operations() []api.Operation {
	const get = http.MethodGet
	return []api.Operation{
		api.Op("topics", get, "/topics", api.Read,
			"List topics by level, with their rates and last messages. "+
				"Rates are collected from the first request until half a minute after the last one.", a.topics),
		api.Op("topic-history", get, "/topics/history", api.Read,
			"Show numeric payload values for selected topics over time. "+
				"Values are collected from the first request until five minutes after the last one.", a.topicHistory),
		api.Op("topic-messages", get, "/topics/messages", api.Read,
			"List the last 20 messages on a topic with their properties, newest first. "+
				"Messages are collected from the first request for as long as requests continue.", a.topicMessages),
		api.Op("flows", get, "/flows", api.Read,
			"Show message flows and rates between publishers, topics and subscribers. "+
				"Flows are collected from the first request until half a minute after the last one.", a.flows),
		api.Op("publishers", get, "/publishers", api.Read,
			"List clients that publish repeatedly, starting with those that have gone silent. "+
				"Up to 10,000 are collected from the first request until half a minute after the last one.", a.publishers),
		api.Op("why", get, "/why", api.Admin,
			"Explain why a client cannot connect, does not receive messages on a topic, or receives them twice, most likely cause "+
				"first. It also explains what became of a publisher's messages, and what happened at a given time.", a.why),
		api.Op("tap", get, "/tap", api.Admin,
			"Show client packets in real time, even on TLS connections. Passwords and tokens are hidden.",
			a.tapPackets).With(api.Tapping),
		api.Op("trace", get, "/trace", api.Admin,
			"Trace individual messages from the publisher to each subscriber's acknowledgement, with timings.",
			a.trace).With(api.Tapping),
	}
}
