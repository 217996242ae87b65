package replicated

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

// header begins a block. The records follow, each with its length, and then a CRC-32C of it all.
type header struct {
	format      uint8
	node        string
	incarnation uint64 // random, and new at each start of the node
	number      uint64 // counts the blocks of an incarnation from 1
	time        int64  // the node's estimate of the cluster's time
	saved       uint64 // the position up to which the node has the state on its disk
	wall        int64  // its wall clock in milliseconds, from format 5 on
}

func (c *codec) header(h *header) {
	c.text(&h.node)
	number(c, &h.incarnation)
	number(c, &h.number)
	number(c, &h.time)
	number(c, &h.saved)
	if h.hasWallClock() {
		number(c, &h.wall)
	}
	if h.hasUnusedFlag() {
		c.flag(new(bool))
	}
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func encodeBlock(h header, records []byte) []byte {
	c := codec{b: append(make([]byte, 0, 48+len(h.node)+len(records)), max(h.format, format1))}
	c.header(&h)
	c.b = append(c.b, records...)
	return binary.BigEndian.AppendUint32(c.b, checksum(c.b))
}

func decodeBlock(b []byte) (h header, records []byte, err error) {
	end := len(b) - crc32.Size
	if end < 1 || checksum(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return h, nil, store.ErrDamaged
	}
	h.format = b[0]
	if err := checkFormat(h.format); err != nil {
		return h, nil, err
	}
	c := reader(b[1:end])
	c.header(&h)
	return h, c.b, c.err
}

// kind says what a record does. Its numeric values are stored in the log, so they must not change.
type kind uint8

const (
	kindImposeRules kind = iota + 1 // older releases begin each incarnation with it
	kindGoodbye                     // the node has no clients; also the only record of its first block, the "hello"
	kindRemoveNode
	kindAudit   // each node computes a digest of its state after this block
	kindRelayed // the node has relayed messages that another one must deliver before this block
	kindClaim
	kindEndSession
	kindPublish
	kindExpireRetained
	kindImportRetained

	// These act on the session that has the record's epoch.
	kindDetach
	kindPublishWill
	kindDropWill
	kindSubscribe
	kindUnsubscribe
	kindQueueRetained
	kindSent
	kindPubrec
	kindPubrel
	kindAck
	kindImportMessage
	kindImportInbound

	// Added in format 5.
	kindIdentify
	kindHandOn
	kindForbid // acts on an absent session
	kindChange // of the catalog
	kindAskRules
	kindOpen // a new cluster takes clients

	// Added in format 7.
	kindImportLastID // acts on the session that has the record's epoch, before it has messages
	_                // no release wrote it
	kindExpireSession
	kindOnline // acts on the session that has the record's epoch
	kindAmend
	kindQueueSys
	kindSettleWill

	// Added in format 9.
	kindCapacity
	kindReplace // acts on the session that has the record's epoch

	// Added in format 13.
	kindPart
	kindLastPart

	// Added in format 14.
	kindSettleDrops    // acts on the session that has the record's epoch; the serial is their number
	kindDeleteRetained // the filters are the topics
	kindSetQuotas
	kindWithdraw // the name is the client identifier, and the serial its latest claim

	// Added in format 15.
	kindUnretain // the name is the topic, and the serial that of the message
	kindAddDirect
	kindSettleDirect
	kindMarkPublished
	kindPrune
	kindHurry // a query waits for the pending broadcasts
	kindImportOutcomes
	kindEndImport // of a waiting row; see outcome.Ledger.EndImport
)

// claimMode says what a claim does if the session exists.
type claimMode uint8

const (
	claimPolitely claimMode = iota // if it is connected, ask its node to release it
	claimByForce
	claimIfNew
)

// record is one change of the state. Its kind says which fields it uses.
type record struct {
	kind    kind
	epoch   uint64 // of the connection; 0: the record comes from the node itself
	serial  uint64 // of an entry in the session's queue, of a retained message, or of the state
	id      uint16 // packet identifier
	rank    uint16 // see store.Outbound
	armed   bool   // the will stays
	mode    claimMode
	expiry  uint32
	age     int64  // milliseconds since an imported thing happened
	name    string // a topic, client identifier or node, or the reason of a detachment
	msg     *packet.Publish
	options deliveryOptions
	subs    []store.Sub
	filters []string
	claim   *store.ClaimRequest
	rules   *store.Rules
	change  *store.Change // its edits are ordered by key

	capacity   *capacity
	traffic    *store.Traffic
	amendment  *store.Amendment
	withdrawal *withdrawal
	quotas     *[]store.QuotaChange
	connection store.Connection
	forbidden  []uint64 // the numbers of sessions whose clients may not read the message, in order

	tracking  *store.Tracking  // only its head and its limit are stored
	sender    string           // see store.Inbound
	isOutcome bool             // see store.Inbound
	fate      outcome.Fate     // of a delivery; zero in an acknowledgement
	row       *outcome.Key     // of a direct delivery
	rows      *outcome.Garbage // the rows and heads of the ledger that it names
	entry     *outcome.Entry   // is imported

	relayed progress
	part    []byte // of the large record that its writer has numbered serial

	willOf   *session // whose will the state publishes; it is not stored
	presence string   // the topic of the presence message that the record causes; it is not stored
	replaces uint64   // the epoch of the connection that a claim will evict; only its writer knows this

	onlyHistories bool // a result: nothing else subscribes to the message; it is not stored
}

func (c *codec) record(r *record) {
	number(c, &r.kind)
	number(c, &r.epoch)
	switch r.kind {
	case kindGoodbye, kindAudit, kindDropWill, kindOpen, kindOnline, kindHurry:
	case kindImposeRules, kindAskRules:
		c.rules(pointee(c, &r.rules))
		if growth := &r.rules.Queue.Growth; c.more(*growth != sess.Growth{}) { // from format 9 on
			c.growth(growth)
		}
	case kindCapacity:
		c.capacity(pointee(c, &r.capacity))
	case kindRemoveNode, kindEndSession:
		c.text(&r.name)
	case kindClaim:
		number(c, &r.mode)
		number(c, &r.serial)
		c.claim(pointee(c, &r.claim))
		if c.more(hasDetails(&r.claim.Connection)) {
			c.wholeConnection(&r.claim.Connection)
		}
	case kindPublish, kindPublishWill:
		number(c, &r.id)
		c.publish(&r.msg)
		c.publication(r)
	case kindPart, kindLastPart:
		number(c, &r.serial)
		c.value(&r.part)
	case kindChange:
		c.change(pointee(c, &r.change))
	case kindAmend:
		c.amendment(pointee(c, &r.amendment))
	case kindSetQuotas:
		list(c, pointee(c, &r.quotas), (*codec).quotaChange)
	case kindWithdraw:
		c.text(&r.name)
		number(c, &r.serial)
		c.withdrawal(pointee(c, &r.withdrawal))
	case kindQueueSys:
		c.text(&r.name)
		c.publish(&r.msg)
	case kindReplace:
		number(c, &r.serial)
		c.publish(&r.msg)
	case kindSettleWill:
		c.text(&r.name)
		number(c, &r.serial)
		if c.present(r.msg != nil) {
			c.publish(&r.msg)
			c.forbidden(&r.forbidden)
		}
	case kindIdentify:
		c.wholeConnection(&r.connection)
	case kindHandOn, kindForbid:
		c.text(&r.name)
		number(c, &r.serial)
		c.forbidden(&r.forbidden)
	case kindRelayed:
		c.text(&r.name)
		number(c, &r.relayed.stream)
		number(c, &r.relayed.messages)
	case kindExpireSession:
		c.text(&r.name)
		number(c, &r.serial)
		c.flag(new(bool)) // unused
	case kindExpireRetained, kindUnretain:
		c.text(&r.name)
		number(c, &r.serial)
	case kindImportRetained, kindImportMessage:
		number(c, &r.age)
		c.options(&r.options)
		c.publish(&r.msg)
	case kindDetach:
		number(c, &r.expiry)
		number(c, &r.age)
		c.flag(&r.armed)
		c.departure(r)
	case kindSubscribe:
		list(c, &r.subs, (*codec).sub)
	case kindUnsubscribe, kindDeleteRetained:
		list(c, &r.filters, (*codec).text)
	default:
		c.deliveryRecord(r)
	}
}

// deliveryRecord writes or reads the fields of the records that follow deliveries and their outcomes.
func (c *codec) deliveryRecord(r *record) {
	switch r.kind {
	case kindQueueRetained:
		c.text(&r.name)
		c.options(&r.options)
	case kindSent:
		number(c, &r.serial)
		number(c, &r.id)
		number(c, &r.options.qos)
		if c.more(r.rank != 0) {
			number(c, &r.rank)
		}
	case kindPubrec, kindAck:
		number(c, &r.serial)
		if c.more(r.fate.State != outcome.Waiting) { // from format 15 on
			c.fate(&r.fate)
		}
	case kindSettleDrops:
		number(c, &r.serial)
	case kindAddDirect, kindSettleDirect:
		c.rowKey(pointee(c, &r.row))
		if r.kind == kindSettleDirect {
			c.fate(&r.fate)
		}
	case kindImportOutcomes:
		c.ledgerEntry(pointee(c, &r.entry))
	case kindEndImport:
		c.rowKey(pointee(c, &r.row))
		if c.more(r.fate.State != outcome.Waiting) {
			c.fate(&r.fate)
		}
	case kindMarkPublished, kindPrune:
		list(c, &pointee(c, &r.rows).Rows, (*codec).rowKey)
		list(c, &r.rows.Messages, (*codec).trackedID)
	case kindPubrel, kindImportInbound, kindImportLastID:
		number(c, &r.id)
	default:
		c.fail(store.ErrDamaged)
	}
}

// publication writes or reads the optional fields after a published message.
func (c *codec) publication(r *record) {
	inFormat15 := r.isOutcome || r.tracking != nil || r.sender != ""
	if c.more(len(r.forbidden) > 0 || inFormat15) {
		list(c, &r.forbidden, number)
	}
	if c.more(inFormat15) {
		c.flag(&r.isOutcome)
	}
	if c.more(r.tracking != nil || r.sender != "") {
		t := cmp.Or(r.tracking, new(store.Tracking)) // without an ID, it only keeps the place before the sender
		c.tracking(t)
		if t.Head.ID != (outcome.ID{}) {
			r.tracking = t
		}
	}
	if c.more(r.sender != "") { // from format 16 on
		c.text(&r.sender)
	}
}

func (c *codec) departure(r *record) {
	if c.more(r.name != "" || r.traffic != nil) { // from format 7 on
		c.text(&r.name)
	}
	if c.more(r.traffic != nil) { // from format 14 on
		t := pointee(c, &r.traffic)
		number(c, &t.PayloadIn)
		number(c, &t.PayloadOut)
	}
}

func (c *codec) claim(r *store.ClaimRequest) {
	c.text(&r.ClientID)
	c.flag(&r.Clean)
	number(c, &r.Expiry)
	c.text(&r.User)
	c.flag(&r.CheckUser)
	c.will(&r.Will)
	c.connection(&r.Connection)
}
