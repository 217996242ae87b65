package mosquittodb

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/packet"
)

// Options configures an import.
type Options struct {
	// TrustClientIDs gives a session and its queue to the first client that connects with its identifier, regardless of
	// its user. Otherwise a session belongs to the user in the file.
	TrustClientIDs bool
	// SkipDamaged imports the readable parts of a damaged file. Otherwise nothing is imported.
	SkipDamaged bool
	// Bridges take over the queues of Mosquitto's bridges.
	Bridges []Bridge
}

// Report contains the numbers of imported items.
type Report struct {
	Retained, Sessions, Subscriptions, Queued int           // a message in several queues counts several times
	Bridges                                   []BridgeQueue // they also count as sessions
	Left                                      []Left
	Damage                                    DamageError // unreadable parts
}

// Left counts the items of one kind that were not imported, and gives the reason.
type Left struct {
	N         int
	What, Why string // What is in the singular, Why in the plural
}

// Import adds the contents of a mosquitto.db to the data directory dir, see disk.Import. For a file of another kind it
// returns a *FileError, for a damaged one a *DamageError.
func Import(ctx context.Context, name, dir string, o Options) (Report, error) {
	f, open, err := openFile(name)
	if err != nil {
		return Report{}, fmt.Errorf("import %s: %w", name, err)
	}
	defer open.Close() //nolint:errcheck // it was only read
	now := time.Now().Unix()
	saved := now
	if fi, err := open.Stat(); err == nil {
		saved = min(now, fi.ModTime().Unix())
	}
	x, err := scan(ctx, f, now, saved)
	if err != nil {
		return Report{}, fmt.Errorf("import %s: %w", name, err)
	}
	if x.damage.N > 0 && !o.SkipDamaged {
		return Report{}, fmt.Errorf("import %s: %w", name, &x.damage)
	}
	i := &importer{index: x, Options: o, now: now, saved: saved, report: Report{Damage: x.damage}}
	if _, err := disk.Import(ctx, dir, func(was disk.Contents, yield func(any) error) error { return i.lines(was, yield) }); err != nil {
		return Report{}, fmt.Errorf("import to %s: %w", dir, err)
	}
	return i.report, nil
}

// contents gives access to the existing data in the store.
type contents interface {
	HasSession(clientID string) bool
	Retained(topic string) (received uint32, ok bool)
}

// importer converts an index to the lines of a dump.
type importer struct {
	*index
	Options
	now, saved int64 // Unix seconds; saved is when the file was written
	report     Report
	newest     map[string]uint64 // by topic: retained messages that are missing in the file's list of them
}

func (i *importer) countSkipped(n int, what, why string) {
	if n == 0 {
		return
	}
	for k := range i.report.Left {
		if l := &i.report.Left[k]; l.What == what && l.Why == why {
			l.N += n
			return
		}
	}
	i.report.Left = append(i.report.Left, Left{n, what, why})
}

func (i *importer) lines(was contents, yield func(line any) error) error {
	i.newest = map[string]uint64{}
	if i.gap {
		if err := i.unlisted(); err != nil {
			return err
		}
	}
	if err := i.findBridges(); err != nil {
		return err
	}
	sessions := slices.DeleteFunc(slices.Clone(i.sessions), func(s *session) bool { return i.omits(was, s) })
	if err := i.release(sessions); err != nil {
		return err
	}
	for _, s := range sessions {
		s.out = slices.DeleteFunc(s.out, func(d delivery) bool { return i.drops(s, &d) })
	}
	order := number(sessions)
	for _, s := range sessions {
		line, err := i.session(s)
		if err != nil {
			return err
		}
		if err := yield(line); err != nil {
			return fmt.Errorf("session of client %q: %w", s.id, err)
		}
	}
	if err := i.queues(sessions, order, yield); err != nil {
		return err
	}
	if err := i.retain(was, yield); err != nil {
		return err
	}
	i.countSkipped(i.lost, "record", "their clients have no session")
	i.countSkipped(i.unknown, "record", "their type is unknown")
	return nil
}

// omits reports whether to skip a session. If so, it adds the session and its queued messages to Report.Left.
func (i *importer) omits(was contents, s *session) bool {
	why := ""
	switch {
	case s.bridge != nil && was.HasSession(s.targetID()):
		why = "the store has queues for these bridges; import into an empty directory"
	case s.bridge != nil:
		return false
	case s.isOfUnknownBridge:
		why = "they belong to bridges that the configuration lacks; use --config, or --bridge NAME=" +
			phrase.ShellWord(phrase.Printable(s.id))
	case was.HasSession(s.id):
		why = "the store has sessions with these client IDs"
	case s.expiry == 0 && i.f.version > 5:
		why = "they end with the connection"
	case s.ends > 0 && s.ends <= i.now:
		why = "they have expired"
	default:
		return false
	}
	i.countSkipped(1, "session", why)
	i.countSkipped(len(s.out), "queued message", "their sessions are not imported")
	return true
}

// drops reports whether to skip a queued message. If so, it adds the message to Report.Left.
func (i *importer) drops(s *session, d *delivery) bool {
	m := i.find(d.message)
	why := ""
	switch {
	case s.unsure && !i.TrustClientIDs && s.bridge == nil:
		why = "the file does not say whose they are; an import into an empty directory with --trust-client-ids has them"
	case m == nil:
		why = "the file does not have them"
	case m.expired && !d.sent():
		why = "they have expired"
	case d.qos == packet.AtMostOnce:
		why = "QoS 0 is not stored for offline clients"
	default:
		return false
	}
	i.countSkipped(1, "queued message", why)
	return true
}

func (i *importer) session(s *session) (*disk.SessionLine, error) {
	l := &disk.SessionLine{ClientID: s.targetID(), Queued: len(s.out)}
	for _, d := range s.held {
		l.Inbound = append(l.Inbound, d.id)
	}
	for k := range s.out {
		if d := &s.out[k]; d.sent() {
			l.Outbound = append(l.Outbound, disk.OutboundLine{ID: d.id, Message: d.number, Recorded: d.recorded()})
		}
	}
	i.report.Sessions++
	if s.bridge != nil {
		i.describeBridge(s, l)
		return l, nil
	}
	return l, i.describeClient(s, l)
}

// describeClient completes the line of a client's session.
func (i *importer) describeClient(s *session, l *disk.SessionLine) error {
	l.Expiry = cmp.Or(s.expiry, math.MaxUint32)     // in version 5, 0 also means never
	if !s.stale && !s.unsure && !i.TrustClientIDs { // else it goes to the first user that connects
		l.User = s.user
	}
	if !s.unsure && !i.TrustClientIDs { // so that messages which the client may not read take no room in its queue
		l.Connection = &disk.ConnectionLine{Username: l.User, Listener: fmt.Sprint(store.ImportedListener, s.port)}
	}
	// A session that is not detached expires from the broker's start, and all its messages count as possibly sent.
	if s.ends > 0 {
		l.Detached = when(max(0, min(i.now, s.ends-int64(s.expiry))))
	} else if l.Expiry == math.MaxUint32 {
		l.Detached = when(i.now)
	}
	for _, at := range s.subs {
		x, err := i.f.record(at, random).subscription()
		if err != nil {
			return err
		}
		l.Subscriptions = append(l.Subscriptions, x.SubLine)
	}
	i.report.Subscriptions += len(l.Subscriptions)
	return nil
}

func when(sec int64) string { return time.Unix(sec, 0).UTC().Format(time.RFC3339) }

// message reads the message at an offset and converts it to a dump line. If retained is true, it sets the retain flag,
// which may be missing in the file.
func (i *importer) message(at int64, ahead int, retained bool) (l disk.MessageLine, err error) {
	m, received, _, err := i.f.record(at, ahead).message(i.saved)
	if err != nil {
		return l, err
	}
	m.Retain = m.Retain || retained
	made, err := packet.NewPublish(&m, uint32(received))
	return disk.MessageLine{Topic: m.Topic, Made: made}, err
}

func (i *importer) queues(sessions []*session, order []queued, yield func(any) error) error {
	var text disk.MessageLine
	last := uint64(0)
	for _, q := range order {
		s := sessions[q.s]
		d := &s.out[q.i]
		if d.number != last {
			var err error
			if text, err = i.message(i.find(d.message).at, random, false); err != nil {
				return err
			}
			last = d.number
		}
		l := &disk.QueuedLine{
			ClientID: s.targetID(), Message: d.number, Dup: d.awaitsPuback(), DeliveryQoS: d.qos, DeliveryRetain: d.retain,
			MessageLine: text,
		}
		if d.sub != 0 {
			l.SubscriptionIDs = []uint32{d.sub}
		}
		if err := yield(l); err != nil {
			return fmt.Errorf("message for client %q: %w", s.id, err)
		}
		i.report.Queued++
	}
	return nil
}

// unlisted finds retained messages by their retain flags. It is used when damage may have left the file's list of
// retained messages incomplete.
func (i *importer) unlisted() error {
	for _, at := range slices.SortedFunc(slices.Values(i.messages), byOffset) {
		l, err := i.message(at.at, sequential, false)
		if err != nil {
			return err
		}
		if l.Made.Retain() && at.id >= i.newest[l.Topic] {
			i.newest[l.Topic] = at.id
		}
	}
	return nil
}

func byOffset(a, b place) int { return cmp.Compare(a.at, b.at) }

// retain writes the retained messages in the order of the file.
func (i *importer) retain(was contents, yield func(any) error) error {
	var places []place
	for _, id := range i.retained {
		if m := i.find(id); m != nil {
			places = append(places, *m)
		} else {
			i.countSkipped(1, "retained message", "the file does not have them")
		}
	}
	for _, id := range i.newest {
		places = append(places, *i.find(id))
	}
	slices.SortFunc(places, byOffset)
	topics := make(map[string]bool, len(places))
	for _, m := range slices.Compact(places) {
		if m.expired {
			i.countSkipped(1, "retained message", "they have expired")
			continue
		}
		l, err := i.message(m.at, sequential, true)
		if err != nil {
			return err
		}
		if id, ok := i.newest[l.Topic]; (ok && id != m.id) || len(l.Made.Payload()) == 0 {
			continue // it was replaced, or is empty and removes another one
		}
		if topics[l.Topic] {
			i.countSkipped(1, "retained message", "the file has others for these topics")
			continue
		}
		topics[l.Topic] = true
		if received, ok := was.Retained(l.Topic); ok && !(int64(l.Made.At) < i.saved && l.Made.At > received) {
			i.countSkipped(1, "retained message", "the store has others for these topics")
			continue
		}
		l.Made = store.MarkImported(l.Made) // its device may be long gone
		if err := yield(&disk.RetainedLine{MessageLine: l}); err != nil {
			return fmt.Errorf("retained message of topic %q: %w", l.Topic, err)
		}
		i.report.Retained++
	}
	return nil
}
