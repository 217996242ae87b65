package traffic

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/topic"
)

// MaxRows is the number of rows in each column of a Picture.
const MaxRows = 12

// Column is one of the three columns of a Picture.
type Column uint8

// The columns.
const (
	Publishers Column = iota
	Topics
	Subscribers
)

// Picture shows who sends what to whom. The rows of each column are sorted by their order of magnitude, the largest
// first, and then by name.
type Picture struct {
	Rows                 [3][]Row
	Published, Delivered []Band // from Publishers to Topics, and from Topics to Subscribers

	subscribers map[string]int // the rows of clients
}

// Subscriber returns the index of the row that a client is in, or -1.
func (p *Picture) Subscriber(client string) int {
	if i, has := p.subscribers[client]; has {
		return i
	}
	return -1
}

// Row is an entry in a column of a Picture: a client, a topic, or a group of either.
type Row struct {
	Name    string // a pattern or topic filter for a group; "" for everything that has no other row
	Members int    // how many clients or topics it stands for
	About   bool   // Members is an estimate
	In, Out Rates  // to and from the row
}

// Band joins two rows, which are given by their index.
type Band struct {
	From, To int
	Rates
}

// edge is the traffic between a client and a topic, or between a group of clients and a group of topics.
type edge struct {
	client, topic string
	group         *flowGroup // nil: the names are exact
	counts
}

func (f *flows) edges(now time.Time) (all []edge) {
	for _, x := range f.list {
		if n := x.recent(now); n != (counts{}) {
			all = append(all, edge{x.client, x.topic, nil, n})
		}
	}
	for key, g := range f.groups {
		if n := g.recent(now); n != (counts{}) {
			all = append(all, edge{key.client, key.topic, g, n})
		}
	}
	return all
}

// Picture returns the current flow of messages. If open is not nil, it names a row in column; the picture then shows
// only the traffic through that row, and splits the row into its members. If hide is not nil, the traffic for which it
// returns true is left out.
func (c *Collector) Picture(now time.Time, column Column, open *string, hide func(client, topic string) bool) Picture {
	hidden := func(e edge) bool { return hide != nil && hide(e.client, e.topic) }
	published := slices.DeleteFunc(c.published.edges(now), hidden)
	delivered := slices.DeleteFunc(c.delivered.edges(now), hidden)
	p := newPainter(c, now, published, delivered)
	if open == nil {
		return p.paint()
	}
	name := *open
	inRow := p.columns[column].has
	if !p.columns[column].known(name) { // it is inside another row that was opened
		inRow = func(row, name string) bool {
			switch {
			case row == "":
				return false
			case name == row:
				return true
			case column == Topics:
				return topic.Match(row, name)
			}
			return Pattern(name) == row
		}
	}
	topics := topicSet{exact: map[string]bool{}, general: map[string]bool{}, groups: map[string]bool{}}
	keep := func(all []edge, of Column) []edge {
		return slices.DeleteFunc(all, func(e edge) bool {
			switch {
			case column != Topics && column != of:
				return !topics.has(&e)
			case !inRow(name, e.name(column)):
				return true
			}
			topics.add(&e)
			return false
		})
	}
	if column == Subscribers { // first the column that decides about the topics
		delivered = keep(delivered, Subscribers)
		published = keep(published, Publishers)
	} else {
		published = keep(published, Publishers)
		delivered = keep(delivered, Subscribers)
	}
	p = newPainter(c, now, published, delivered)
	p.columns[column].split(column)
	return p.paint()
}

// topicSet is the set of topics that occur in a list of edges. An edge that stands for a group has only a pattern
// instead of exact topics. The set then contains every topic that fits the pattern.
type topicSet struct{ exact, general, groups map[string]bool }

func (t topicSet) add(e *edge) {
	if e.group != nil {
		t.groups[e.topic] = true
	} else {
		t.exact[e.topic] = true
	}
	t.general[general(e.topic)] = true
}

func (t topicSet) has(e *edge) bool {
	return t.exact[e.topic] || (e.group != nil && t.general[e.topic]) || t.groups[general(e.topic)]
}

// name returns the edge's topic or client, whichever the column c shows.
func (e *edge) name(c Column) string {
	if c == Topics {
		return e.topic
	}
	return e.client
}

// painter divides clients and topics into rows.
type painter struct {
	c                    *Collector
	now                  time.Time
	published, delivered []edge
	columns              [3]division
}

// division assigns the names in one column to rows.
type division struct {
	size  map[string]float64 // by name
	group map[string]string  // the group of each name
	row   map[string]string  // the same, with "" for the groups that have no row
}

func newPainter(c *Collector, now time.Time, published, delivered []edge) *painter {
	p := &painter{c: c, now: now, published: published, delivered: delivered}
	for i := range p.columns {
		p.columns[i].size = map[string]float64{}
	}
	for _, e := range published {
		p.columns[Publishers].size[e.client] += e.weight()
		p.columns[Topics].size[e.topic] += e.weight()
	}
	for _, e := range delivered {
		p.columns[Subscribers].size[e.client] += e.weight()
		p.columns[Topics].size[e.topic] += e.weight()
	}
	for i := range p.columns {
		p.columns[i].divide(Column(i))
	}
	return p
}

// weight returns the value by which rows are ranked. A lost message weighs far more than any other, so rows with losses
// rank first.
func (c counts) weight() float64 { return c.messages + 1e9*c.lost }

// divide groups the names, and gives each of the largest groups a row. The remaining groups share the row "".
func (d *division) divide(c Column) {
	names := slices.Sorted(maps.Keys(d.size))
	if c == Topics {
		d.group = groupTopics(names)
	} else {
		d.group = groupClients(names)
	}
	d.limit()
}

// split expands a row that was opened: if all its names are still in one group, each name becomes its own group.
func (d *division) split(c Column) {
	groups := map[string]bool{}
	for _, group := range d.group {
		groups[group] = true
	}
	if len(groups) > 1 {
		return
	}
	for name := range d.group {
		d.group[name] = name
		if (c == Topics && strings.Contains(name, "+")) || (c != Topics && strings.Contains(name, "*")) {
			d.group[name] = "" // of pairs that had no room
		}
	}
	d.limit()
}

// limit assigns each name to one of at most MaxRows rows. The largest groups get a row each, and the other groups share
// the row "".
func (d *division) limit() {
	sizes := map[string]float64{}
	bound := MaxRows
	for name, group := range d.group {
		if group == "" {
			bound = MaxRows - 1
		} else {
			sizes[group] += d.size[name]
		}
	}
	rows := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b)) })
	if len(rows) > bound {
		rows = rows[:MaxRows-1]
	}
	d.row = make(map[string]string, len(d.group))
	for name, group := range d.group {
		if slices.Contains(rows, group) {
			d.row[name] = group
		} else {
			d.row[name] = ""
		}
	}
}

// has reports whether name belongs to row. row may also be a group that has become too small for a row of its own.
func (d *division) has(row, name string) bool {
	return d.row[name] == row || (row != "" && d.group[name] == row)
}

// known reports whether there is such a row.
func (d *division) known(row string) bool {
	for name := range d.group {
		if d.has(row, name) {
			return true
		}
	}
	return false
}

// paint builds the Picture by summing the traffic of each row.
func (p *painter) paint() Picture {
	var out Picture
	var index [3]map[string]int
	for c := range p.columns {
		index[c] = map[string]int{}
		out.Rows[c] = p.rows(Column(c), index[c])
	}
	at := func(c Column, name string) int { return index[c][p.columns[c].row[name]] }
	sum := func(all []edge, from, to Column) (bands []Band) {
		sums := map[[2]int]counts{}
		for _, e := range all {
			key := [2]int{at(from, e.name(from)), at(to, e.name(to))}
			n := sums[key]
			n.add(e.counts)
			sums[key] = n
		}
		for key, n := range sums {
			r := p.c.perSecond(p.now, n)
			bands = append(bands, Band{key[0], key[1], r})
			out.Rows[from][key[0]].Out.add(r)
			out.Rows[to][key[1]].In.add(r)
		}
		slices.SortFunc(bands, func(a, b Band) int { return cmp.Or(a.From-b.From, a.To-b.To) })
		return bands
	}
	out.Published = sum(p.published, Publishers, Topics)
	out.Delivered = sum(p.delivered, Topics, Subscribers)
	out.subscribers = map[string]int{}
	for name := range p.columns[Subscribers].row {
		out.subscribers[name] = at(Subscribers, name)
	}
	return out
}

// rows returns the sorted rows of column c, with their rates not yet filled in. It records the position of each row in
// index, by name.
func (p *painter) rows(c Column, index map[string]int) []Row {
	d := &p.columns[c]
	sizes := map[string]float64{}
	members := map[string]int{}
	for name, row := range d.row {
		sizes[row] += d.size[name]
		members[row]++
	}
	names := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int {
		switch {
		case a == "": // the row for the remainder comes last
			return 1
		case b == "":
			return -1
		}
		return cmp.Or(cmp.Compare(magnitude(sizes[b]), magnitude(sizes[a])), cmp.Compare(a, b))
	})
	rows := make([]Row, len(names))
	for i, name := range names {
		index[name] = i
		rows[i] = Row{Name: name, Members: members[name]}
	}
	p.estimate(c, rows, index)
	return rows
}

// magnitude returns the binary order of magnitude of size. Sorting by it keeps rows in place while rates fluctuate.
func magnitude(size float64) float64 { return math.Floor(math.Log2(size)) }

// estimate sets Row.Members to an estimate where the exact count is unknown. That is the case if some of the row's
// clients or topics were counted only as part of a group.
func (p *painter) estimate(c Column, rows []Row, index map[string]int) {
	d := &p.columns[c]
	seen := map[string]*sketch{}
	edges := slices.Concat(p.published, p.delivered)
	for _, e := range edges {
		row, has := d.row[e.name(c)]
		if !has || e.group == nil {
			continue
		}
		names := &e.group.clients
		if c == Topics {
			names = &e.group.topics
		}
		if seen[row] == nil {
			seen[row] = new(sketch)
		}
		names.turn(p.now)
		seen[row].merge(&names.now)
		seen[row].merge(&names.last)
	}
	for _, e := range edges {
		if row, has := d.row[e.name(c)]; has && e.group == nil && seen[row] != nil {
			seen[row].add(e.name(c))
		}
	}
	for row, s := range seen {
		rows[index[row]].Members = max(s.estimate(), 1)
		rows[index[row]].About = true
	}
}

func (r *Rates) add(x Rates) {
	r.Messages += x.Messages
	r.Bytes += x.Bytes
	r.Lost += x.Lost
}
