package bridge

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// The prefixes of a bridge's notes; see forward.Queue.Notes. Notes are stored, so later releases must understand them.
const (
	joinedNote = "joined/" // and a client identifier: both sessions agree on their packet identifiers
	filterNote = "in/"     // and a filter: the far end may have this subscription
	hasNote    = "has/"    // and a QoS, a slash and a filter: a far end with MQTT 3.1.1 certainly has it
	clientNote = "client/" // and the default client identifier, or its substitute
	stepNote   = "step/"   // and a hash of the URLs, a slash and the step that has worked
	copyNote   = "copy/"   // and a filter: its retained messages have yet to be fetched

	signatureNote = "signatures/" // and those of a leaf's last starts, oldest first, with spaces between them
)

// NotesOfImport returns the store.Connection.Notes for a session that continues the one of another broker's bridge,
// with its packet identifiers.
func NotesOfImport(clientID string) string { return forward.RecordOf(joinedNote + clientID) }

// noted returns the first note that begins with prefix, with the prefix removed, or "" if there is none.
func noted(notes []string, prefix string) string {
	for _, note := range notes {
		if rest, ok := strings.CutPrefix(note, prefix); ok {
			return rest
		}
	}
	return ""
}

// without returns the notes that begin with none of the prefixes.
func without(notes []string, prefixes ...string) []string {
	kept := slices.Clone(notes)
	for _, prefix := range prefixes {
		kept = slices.DeleteFunc(kept, func(note string) bool { return strings.HasPrefix(note, prefix) })
	}
	return kept
}

// notes returns the bridge's stored notes. It returns nil during Try, which runs without a queue.
func (l *Link) notes() []string {
	if l.q == nil {
		return nil
	}
	return l.q.Notes()
}

// save replaces the notes.
func (l *Link) save(ctx context.Context, notes []string) error {
	notes = slices.Compact(slices.Sorted(slices.Values(notes)))
	if slices.Equal(notes, slices.Sorted(slices.Values(l.notes()))) {
		return nil
	}
	if err := l.q.SetNotes(ctx, notes); err != nil {
		return fmt.Errorf("store the session: %w", err)
	}
	return nil
}

// pairing is the result of pair.
type pairing struct {
	refused   []refusal
	fresh     []string              // filters whose retained messages it now sends
	crowded   bool                  // it has too many of these for the bridge's own session, and sends none; see first_copy.go
	kept      []packet.Subscription // the other subscriptions, unless it refuses them
	postponed []packet.Subscription // those of kept that the catch-up repeats, see mustFollowBacklog
	before    *mapping              // of incoming topics; nil unless an edit has changed the mapping of a session that both sides have
}

// pair synchronizes the local and the remote session after connecting: their packet identifiers, subscriptions and
// retained messages. old holds the notes from before the connection.
func (l *Link) pair(ctx context.Context, remote *line, old []string) (p pairing, err error) {
	joined := slices.Contains(old, joinedNote+remote.clientID)
	present := remote.connack.SessionPresent
	if err := l.resume(ctx, remote, joined, present); err != nil {
		return p, err
	}
	if noted(old, joinedNote) == "" {
		l.copiesWait = true // the new local session has queued them
	} else if !present { // the far end has lost its data, or is another broker
		if err := l.queueAllRetained(ctx); err != nil {
			return p, err
		}
	}
	incoming := l.mapping(In)
	if joined && present {
		p.before = l.mappingBeforeEdit(In, old)
	}
	var again []string // filters whose retained messages are wanted even if the subscription exists
	notes := []string{joinedNote + remote.clientID, l.mapping(Out).note()}
	if remote.clientID != l.ClientID {
		notes = append(notes, clientNote+remote.clientID)
	}
	if signatures := noted(l.notes(), signatureNote); signatures != "" { // Link.sign may have changed the old note
		notes = append(notes, signatureNote+signatures)
	}
	if len(l.steps) > 1 {
		notes = append(notes, l.stepNote()+string(remote.step))
	}
	var wanted []packet.Subscription
	for _, s := range subscriptions(l.rules[In], l.usualQoS()) {
		notes = append(notes, filterNote+s.Filter)
		changed := slices.Contains(old, copyNote+s.Filter) || (p.before != nil && incoming.mayAddOrRename(p.before, s.Filter))
		if changed {
			again = append(again, s.Filter)
		}
		kept := joined && present && !changed
		if !kept || !slices.Contains(old, filterNote+s.Filter) {
			p.fresh = append(p.fresh, s.Filter)
		} else {
			p.kept = append(p.kept, s)
		}
		if kept && remote.version < packet.V5 && slices.Contains(old, grantedNote(s)) {
			notes = append(notes, grantedNote(s)) // to subscribe again would repeat its retained messages
		} else if slices.Contains(p.kept, s) && l.mustFollowBacklog(remote.peer, s) {
			p.postponed = append(p.postponed, s)
		} else {
			wanted = append(wanted, s)
		}
	}
	var owed []string
	if l.mayBeCrowded(remote.peer, joined) {
		for _, filter := range p.fresh {
			owed = append(owed, copyNote+filter)
		}
	}
	if err := l.save(ctx, slices.Concat(without(old, hasNote, clientNote, stepNote, signatureNote), notes, owed)); err != nil {
		return p, err
	}
	if len(owed) > 0 {
		if p.refused, err = l.subscribe(ctx, remote.peer, withoutCopies(wanted), nil); err != nil {
			return p, err
		}
		if p.crowded, err = l.isCrowded(ctx, remote.peer, p.fresh); err != nil {
			return p, err
		}
		again = p.fresh
	}
	if p.crowded {
		notes = append(notes, owed...)
	} else if p.refused, err = l.subscribe(ctx, remote.peer, wanted, again); err != nil {
		return p, err
	}
	l.ahead = nil
	if len(owed) > 0 && !p.crowded && len(wanted) <= maxFilters {
		l.ahead = remote.aheadOfCopies(p.fresh)
	}
	denied := filtersOf(p.refused)
	p.kept = slices.DeleteFunc(p.kept, func(s packet.Subscription) bool { return slices.Contains(denied, s.Filter) })
	for _, s := range wanted {
		if remote.version < packet.V5 && !slices.Contains(denied, s.Filter) {
			notes = append(notes, grantedNote(s))
		}
	}
	for _, note := range old {
		if f, ok := strings.CutPrefix(note, filterNote); ok && present && !slices.Contains(notes, note) {
			l.checkPrefix(f)
			remote.send(&packet.Unsubscribe{ID: 1, Filters: []string{f}})
			if _, err := remote.await(ctx, packet.UNSUBACK); err != nil {
				return p, err
			}
		}
	}
	return p, l.save(ctx, append(notes, incoming.note()))
}

func grantedNote(s packet.Subscription) string {
	return fmt.Sprintf("%s%d/%s", hasNote, s.Options.QoS(), s.Filter)
}

// mustFollowBacklog reports whether to repeat a subscription only when the far end has the queued messages. Before
// MQTT 5, each SUBSCRIBE brings the retained messages, which would undo the local changes of the outage.
func (l *Link) mustFollowBacklog(remote *peer, s packet.Subscription) bool {
	if remote.version >= packet.V5 || !l.Retain || !l.isTwoWay(s) {
		return false
	}
	local, _ := l.Broker.Session(l.sessionID())
	return local.Queued+local.Inflight > 0
}

// isTwoWay reports whether topics of a subscription also leave.
func (l *Link) isTwoWay(s packet.Subscription) bool {
	return slices.ContainsFunc(l.rules[Out], func(out Rule) bool { return topic.Overlap(out.Remote, s.Filter) })
}

// saveProgress stores the subscriptions that were granted while messages flowed, and the end of a first copy. Notes
// cannot change before the local connection has ended.
func (l *Link) saveProgress(ctx context.Context) {
	notes := slices.Concat(l.notes(), l.granted)
	l.granted = nil
	if l.remainder == nil {
		notes = without(notes, copyNote)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	if err := l.save(ctx, notes); err != nil {
		l.q.Log.Warn("cannot record the granted subscriptions, so their retained messages will arrive once more", "err", err)
	}
}

// resume frees stale packet identifiers if either broker has lost the bridge's session. The parameter joined says
// whether the local session has been paired with a remote session before. The parameter present says whether the remote
// session still exists.
func (l *Link) resume(ctx context.Context, remote *line, joined, present bool) (err error) {
	if joined && !present && !l.CleanSession {
		l.q.Log.Warn(l.farEnd+" no longer has the session; messages that waited there are lost", "client", remote.clientID)
	}
	if e := remote.connack.SessionExpiry; e != nil && *e != math.MaxUint32 && !l.CleanSession {
		l.q.Log.Warn(l.farEnd+" keeps the session for a limited time", "expiry", time.Duration(*e)*time.Second)
	}
	// A new session reuses packet identifiers. If the other one still held them, it would take new messages for
	// duplicates.
	if !joined || !present {
		err = l.q.ReleaseIDs(ctx)
	}
	if err == nil && !joined && present && remote.maxQoS == 2 {
		err = releaseAll(ctx, remote.peer)
	}
	return err
}

// queueAllRetained queues the retained messages of the outgoing rules, after the far end has lost the session.
func (l *Link) queueAllRetained(ctx context.Context) error {
	// A clean session is lost with each connection, also with one that a copy has ended.
	if !l.Retain || l.copiesWait || (l.CleanSession && l.doubt.strikes > 0) {
		return nil
	}
	var filters []string
	for _, r := range l.rules[Out] {
		// Without loop marks, a leaf cannot tell its own messages from outdated ones of the cluster.
		comesIn := func(in Rule) bool { return topic.Overlap(in.Local, r.Local) }
		if l.leaf == nil || !slices.ContainsFunc(l.rules[In], comesIn) {
			filters = append(filters, r.Local)
		}
	}
	err := l.q.QueueRetained(ctx, filters)
	l.copiesWait = err == nil
	return err
}

// releaseAll frees every packet identifier. Clean Start would do that too, but would discard the queued messages.
func releaseAll(ctx context.Context, p *peer) error {
	const atOnce = 771 // divides the number of identifiers
	for first := 1; first < math.MaxUint16; first += atOnce {
		for i := range atOnce {
			p.ack(packet.PUBREL, uint16(first+i))
		}
		for range atOnce {
			if _, err := p.await(ctx, packet.PUBCOMP); err != nil {
				return err
			}
		}
	}
	return nil
}

// subscribe asks for subscriptions before any messages flow. again is as for peer.subscribe.
func (l *Link) subscribe(ctx context.Context, remote *peer, all []packet.Subscription, again []string) (refused []refusal, _ error) {
	for some := range slices.Chunk(all, maxFilters) {
		remote.subscribe(1, some, again)
		answer, err := remote.await(ctx, packet.SUBACK)
		if err != nil {
			return nil, err
		}
		_, more, err := readSuback(answer.(*packet.Suback), some)
		if err != nil {
			return nil, err
		}
		refused = append(refused, more...)
	}
	return refused, nil
}
