package bridge

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/packet"
)

// A copy of a leaf has the same name, settings and notes. If the two are never connected together, neither displaces
// the other. So a leaf draws a signature at each start, and puts it into the identifier of its subscriptions. The far
// end returns that identifier with each message [MQTT-3.3.4-3], and so shows who had subscribed when the message came.

const (
	// A Subscription Identifier has 28 bits: the signature, and then the number of a catch-up or 0.
	signatureBits, catchUpBits = 20, 8
	// keptSignatures is how many earlier signatures a leaf remembers. A message that waits across more starts causes a
	// wrong warning.
	keptSignatures = 16
)

var errForeignSubscription = errors.New("a message has come for a subscription that this leaf did not make")

// signer makes the Subscription Identifiers of a Link.
type signer struct {
	own      uint32   // the signature of this start
	catchUps uint32   // since this start
	known    []string // the signatures that are no sign of a twin; empty unless the Link is a leaf
	isFirst  bool     // no signature was stored before this connection, so any signature may belong to an earlier start
}

func newSigner() signer { return signer{own: 1 + rand.Uint32N(1<<signatureBits-1)} }

func signatureText(signature uint32) string { return strconv.FormatUint(uint64(signature), 10) }

// nextCatchUpID returns an identifier that the queued messages of earlier connections do not have.
func (s *signer) nextCatchUpID() uint32 {
	s.catchUps = s.catchUps%(1<<catchUpBits-1) + 1
	return s.own<<catchUpBits | s.catchUps
}

// sign stores the signature of a leaf behind its earlier ones, and adds it to the subscriptions of this connection.
func (l *Link) sign(ctx context.Context, remote *peer) {
	if l.leaf == nil || len(l.rules[In]) == 0 || !remote.hasSubIDs() {
		return
	}
	s := &l.signer
	remote.signedID = s.own << catchUpBits
	notes := l.q.Notes()
	stored := strings.Fields(noted(notes, signatureNote))
	s.isFirst = len(stored) == 0
	if own := signatureText(s.own); !slices.Contains(stored, own) {
		stored = append(stored[max(len(stored)-keptSignatures, 0):], own)
		s.known = slices.Clone(stored)
	}
	err := l.save(ctx, append(without(notes, signatureNote), signatureNote+strings.Join(stored, " ")))
	if err != nil && ctx.Err() == nil { // a leaf with a full disk must still connect, in order to empty its queue
		l.q.Log.Warn("the leaf cannot record its subscriptions, so it may wrongly warn of a twin after a restart", "err", err)
	}
}

// checkSignature reports a twin if an incoming message has a signature that the leaf has not used.
func (l *Link) checkSignature(m *packet.Publish) {
	s := &l.signer
	if len(s.known) == 0 {
		return
	}
	var buffer [2]uint32
	for _, id := range m.SubIDs(buffer[:0]) {
		signature := id >> catchUpBits
		switch {
		case signature == s.own || slices.Contains(s.known, signatureText(signature)):
		case !s.isFirst:
			_ = l.suspectTwin(l.Status().Name, errForeignSubscription)
		case len(s.known) <= keptSignatures:
			s.known = append(s.known, signatureText(signature))
		}
	}
}
