package history

import (
	"bufio"
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/forward"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/parts/diagnosis"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// API serves the operations on the message history. The zero value answers that there is no history.
type API struct {
	// Messages returns the history. It can be nil, or return nil.
	Messages func() *recorder.Store
	// Keeps reports whether the history records a topic. It is nil if Messages is.
	Keeps func(topic string) bool
	// Store is nil without a data directory. Unlike Messages, it exists before a reload adds a history.
	Store *recorder.Store
	// Forwards has the queue of the history. It may be nil.
	Forwards *forward.Set
}

// Extend adds the history operations to an HTTP server.
func (a *API) Extend(o *api.Options) {
	o.Operations = append(o.Operations, a.operations()...)
}

func (a *API) operations() []api.Operation {
	const get = http.MethodGet
	return []api.Operation{
		api.Op("messages", get, "/messages", api.Read,
			"List messages from the history, by default oldest first. The history section sets which topics are recorded.", a.listMessages),
		api.Op("export-messages", get, "/messages/export", api.Read,
			"Export the message history as CSV or JSON lines, oldest first. "+
				"The header "+incompleteHeader+" indicates whether messages are missing.", a.exportMessages),
		api.Op("replay-messages", http.MethodPost, "/messages/replay", api.Operate,
			"Republish messages from the history under a topic prefix. "+
				"Sends at most 100,000 messages, at 1,000 per second, without the retain flag.", a.replay).With(api.Slow),
		api.Op("message-topics", get, "/messages/topics", api.Read, "List topics in the message history for a period.", a.recordedTopics),
		api.Op("message-numbers", get, "/messages/numbers", api.Read,
			"Show a topic's numeric values from the message history, as chart data. "+
				"If there are more than 20,000 messages, a sample is used.", a.recordedNumbers),
	}
}

// Recorded is a message of the history.
type Recorded struct {
	At         time.Time                   `json:"at" doc:"When the broker accepted the message."`
	Topic      string                      `json:"topic"`
	Client     string                      `json:"client_id,omitempty" doc:"Publishing client, if any."`
	QoS        int                         `json:"qos"`
	Retain     bool                        `json:"retain" wide:"1"`
	Size       int                         `json:"size" unit:"bytes" doc:"Payload size in bytes."`
	Payload    *string                     `json:"payload,omitempty" doc:"The payload, if it is UTF-8."`
	Base64     string                      `json:"payload_base64,omitempty" wide:"1" doc:"The payload in base64, if it is not UTF-8."`
	Sparkplug  string                      `json:"sparkplug,omitempty" show:"json" doc:"With decode: the metrics of a Sparkplug B payload, as a JSON object in a string."`
	Properties []diagnosis.MessageProperty `json:"properties,omitempty" show:"json" doc:"MQTT 5 properties, except the expiry."`
}

func recordedOf(r *recorder.Record) Recorded { return recordedUpTo(r, len(r.Payload)) }

// recordedUpTo converts a message for the API, and cuts its payload after limit bytes.
func recordedUpTo(r *recorder.Record, limit int) Recorded {
	x := Recorded{
		At: r.Time(), Topic: r.Topic, Client: r.Client, QoS: int(r.QoS), Retain: r.Retain, Size: len(r.Payload),
		Properties: diagnosis.PropertiesOf(&r.Message),
	}
	x.Payload, x.Base64 = api.TextOrBase64(r.Payload[:min(x.Size, limit)], x.Size)
	return x
}

// selection selects messages of the history.
type selection struct {
	Filter string        `query:"filter" use:"argreq" doc:"Topic name or topic filter."`
	Since  time.Duration `query:"since" def:"24h" doc:"Start of the period, counted back from its end."`
	From   string        `query:"from" doc:"Start of the period, instead of since: a time such as 2026-12-20T08:00:00Z, or a date (local midnight)."`
	To     string        `query:"to" doc:"End of the period, in the same format as from. Empty: now, plus any messages dated later."`
}

var errNoHistory = api.Problem{
	Status: http.StatusConflict, Detail: "this broker keeps no message history",
	Hint: `add topics to its configuration and reload, for example: history: {topics: ["#"]}`,
}

// open returns the history, and the query for it.
func (in *selection) open(a *API) (h *recorder.Store, q recorder.Query, _ error) {
	if in.Since <= 0 {
		return nil, q, api.BadRequest("since: must be greater than 0", "for example: 24h")
	}
	if slices.Contains(strings.Split(in.Filter, "/"), " ") {
		return nil, q, api.BadRequest("filter: a level contains only a space", "in a URL, + stands for a space: write %2B for the wildcard")
	}
	if a.Messages != nil {
		h = a.Messages()
	}
	now := time.Now()
	period := api.Period{Back: in.Since, From: in.From, To: in.To}
	if h != nil && in.To == "" {
		period.From = cmp.Or(in.From, now.Add(-in.Since).UTC().Format(time.RFC3339Nano))
		now = h.End(now)
	}
	from, to, err := period.Times(now)
	if err := cmp.Or(api.CheckFilter(in.Filter), err); err != nil {
		return nil, q, err
	}
	if h == nil {
		return nil, q, errNoHistory
	}
	q = (recorder.Query{Filter: in.Filter, From: from.UnixMilli(), To: to.UnixMilli()})
	if in.To != "" {
		q.To-- // so periods that follow each other share no message
	}
	return h, q, nil
}

type exportMessagesIn struct {
	selection
	Format string `query:"format" def:"csv" enum:"csv,jsonl" doc:"csv: a table; jsonl: one object per line, with the properties."`
}

func (a *API) exportMessages(ctx context.Context, s *api.Server, in *exportMessagesIn) (api.Stream, error) {
	h, q, err := in.open(a)
	if err != nil {
		return api.Stream{}, err
	}
	var columns *table
	if in.Format == "csv" {
		columns, err = survey(ctx, s.Broker(), h, q)
		if err != nil {
			return api.Stream{}, err
		}
	}
	export := api.ExportStream(in.Format, func(to io.Writer, asJSON bool) (failed error) {
		w := bufio.NewWriterSize(to, 32<<10)
		lines := json.NewEncoder(phrase.Escaping(w))
		rows := csv.NewWriter(w)
		lines.SetEscapeHTML(false)
		if asJSON {
			err := h.Read(ctx, q, func(r *recorder.Record) bool {
				failed = lines.Encode(recordedOf(r))
				return failed == nil
			})
			return cmp.Or(failed, err, w.Flush())
		}
		failed = rows.Write(columns.header())
		err := columns.read(ctx, h, q, func(r *recorder.Record) bool {
			for row := range columns.rows(r) {
				failed = rows.Write(row)
				if failed != nil {
					return false
				}
			}
			return true
		})
		return cmp.Or(failed, err, w.Flush()) // rows writes straight to w, because it is a bufio.Writer
	})
	export.Header = map[string]string{"Content-Disposition": attachment(in.Filter, in.Format)}
	if _, incomplete := a.gaps(h, q); incomplete != "" {
		export.Header[incompleteHeader] = incomplete
		return export, nil
	}
	write := export.Write
	export.Write = func(to io.Writer) error { // the header cannot change any more, so a new gap aborts the export
		if err := write(to); err != nil {
			return err
		}
		return checkNotDeleted(h, q)
	}
	return export, nil
}

// RecordedTopic is a topic of the history.
type RecordedTopic struct {
	Topic string `json:"topic"`
}

// RecordedTopics is a list of topics of the history.
type RecordedTopics struct {
	api.Page[RecordedTopic]
	Incomplete string `json:"incomplete,omitempty" doc:"Why topics from the period may be missing."`
}

// Note returns a remark about the list, or "".
func (l RecordedTopics) Note() string { return l.Incomplete }

type recordedTopicsIn struct {
	selection
	Search string `query:"search" doc:"Only topics that contain all these words, ignoring case."`
	api.Paging
}

func (a *API) recordedTopics(ctx context.Context, _ *api.Server, in *recordedTopicsIn) (page RecordedTopics, _ error) {
	h, q, err := in.open(a)
	from, wrong := api.ParseCursor[api.ListCursor](in.Cursor)
	if err := cmp.Or(err, wrong); err != nil {
		return page, err
	}
	words := strings.Fields(strings.ToLower(in.Search))
	found := map[string]bool{}
	err = h.Topics(ctx, q, func(name string) {
		if name <= from.ID || found[name] ||
			slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(strings.ToLower(name), w) }) {
			return
		}
		found[name] = true
		if len(found) > 2*(in.Limit+1) {
			for _, late := range slices.Sorted(maps.Keys(found))[in.Limit+1:] {
				delete(found, late)
			}
		}
	})
	for i, name := range slices.Sorted(maps.Keys(found)) {
		if i == in.Limit {
			page.Next = api.ListCursor{ID: page.Items[i-1].Topic}.String()
			break
		}
		page.Items = append(page.Items, RecordedTopic{name})
	}
	_, page.Incomplete = a.gaps(h, q)
	return page, err
}
