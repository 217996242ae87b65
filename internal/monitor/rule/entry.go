package rule

import (
	"cmp"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
)

// entry follows a quantity whose value is bad. A rule with Silent has one for each quantity. Away is when the trouble
// began, and Listened is the listening time from which For or Silent counts.
type entry struct {
	track.Entry
	observation `json:"value"`
	stored      durableState // as last written to the file
}

// observation is what a rule knows about a quantity. It is stored.
type observation struct {
	Device string `json:"device"`
	ID     string `json:"id,omitempty"` // of the device, from Options.Identify
	Topic  string `json:"topic"`
	Field  string `json:"field,omitempty"`
	Path   string `json:"path,omitempty"`
	Unit   string `json:"unit,omitempty"`
	Title  string `json:"title,omitempty"` // of a declared value
	Label  string `json:"label,omitempty"` // from Options.Identify
	// Bad and Good are the latest values of each sort. They are empty if the probe must not show payloads.
	Bad  string `json:"bad,omitempty"`
	Good string `json:"good,omitempty"`
	// BadAt and GoodAt are when the value last turned so, as Unix time in ms. GoodAt is 0 while the value is bad.
	BadAt   int64         `json:"bad_at,omitempty"`
	GoodAt  int64         `json:"good_at,omitempty"`
	Hold    time.Duration `json:"hold,omitempty"` // how long after GoodAt the match ends
	Matched bool          `json:"matched,omitempty"`
	Over    bool          `json:"over,omitempty"`    // the entry stays only until the file knows of its end
	Crossed string        `json:"crossed,omitempty"` // the words for the limit, if each device has its own
	List    string        `json:"list,omitempty"`    // see settings.listKey
	Item    string        `json:"item,omitempty"`    // see valueSample
	ownTimes

	identified  bool // Options.Identify was asked
	wasDeclared bool // this node has had its declaration
}

func (o *observation) label() string { return cmp.Or(o.Label, o.Title, o.quantity().Label()) }

func (o *observation) setTitle(title string) {
	if o.Title != title {
		o.Title = title
		o.Label = ""
		o.identified = false
	}
}

func (o *observation) quantity() reading.Quantity {
	return reading.Quantity{Filter: reading.FilterOf(o.Topic), Field: o.Field}
}

// durableState is the part of an entry that a crash must not lose.
type durableState struct {
	track.Durable
	known, good, over bool
	replaced          bool // the file has an earlier observation of the quantity
}

func (d *entry) durableState() durableState {
	return durableState{Durable: d.Durable(), known: true, good: d.GoodAt != 0, over: d.Over}
}

func (d *entry) HasChanged() bool { return d.stored != d.durableState() && (d.stored.known || !d.Over) }
func (d *entry) MarkStored()      { d.stored = d.durableState() }
func (d *entry) IsOver() bool     { return d.Over }

// observe begins the entry of a quantity. It returns nil if the table is full. The table is locked.
func (r *Rule) observe(key string, o observation, at time.Time) *entry {
	before := r.All[key]
	d := r.Admit(key, at)
	if d == nil {
		return nil
	}
	d.Unheard = false
	d.Away = at.UnixMilli()
	d.observation = o
	d.BadAt = d.Away
	if before != nil && before.stored.known && !before.stored.over {
		d.stored = durableState{known: true, replaced: true}
	}
	return d
}
