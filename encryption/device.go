package encryption

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/hpke"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/topic"
)

// Device holds the keys of one client. Its methods may be called from any goroutine. Two clients must not share a
// Device: once one client has opened a message, the other would reject it as a replay.
type Device struct {
	name       string
	file       string // "": in memory
	seriesFile string // see reserveShared

	mu          sync.Mutex
	state       deviceFile
	private     hpke.PrivateKey
	sealers     map[sender]*sealer
	series      series
	replayGuard *replayGuard
	replayLog   atomic.Pointer[replayLog] // nil without Remember

	bridge struct{ prefix, original string } // see SetBridge
}

// deviceFile is the content of a device's JSON file.
type deviceFile struct {
	Name       string            `json:"name"`
	KEM        uint16            `json:"kem"`         // type of the private key
	PrivateKey []byte            `json:"private_key"` // opens key messages
	Authority  ed25519.PublicKey `json:"authority"`   // signs key messages
	Grant      uint64            `json:"grant"`       // number of the last key message
	Keys       []Key             `json:"keys"`
	// Revoked has the filters whose keys were taken from the device. Their topics still count as encrypted.
	Revoked []string `json:"revoked,omitempty"`
	// Next holds the message numbers that earlier versions of Myelin reserved. It is preserved only for compatibility
	// with those versions.
	Next map[string]uint64 `json:"next,omitempty"`
}

// KeyKind is the kind of a device's own key.
type KeyKind bool

// Kinds of keys. Hybrid also protects messages that are recorded now and attacked with a quantum computer later. A
// Hybrid public key has 1216 bytes, and an X25519 public key has 32.
const (
	Hybrid KeyKind = false
	X25519 KeyKind = true
)

// NewDevice creates a Device and its file. authority is the public key of the Authority whose keys it will accept.
func NewDevice(file, name string, authority []byte, kind KeyKind) (*Device, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	if err := checkAuthority(authority); err != nil {
		return nil, err
	}
	kem := kemHybrid
	if kind == X25519 {
		kem = kemX25519
	}
	private, err := kem.GenerateKey()
	if err != nil {
		return nil, fmt.Errorf("create the device's key: %w", err)
	}
	secret, err := private.Bytes()
	if err != nil {
		return nil, fmt.Errorf("create the device's key: %w", err)
	}
	d := deviceFile{Name: name, KEM: kem.ID(), PrivateKey: secret, Authority: authority}
	if file != "" {
		if err := create(file, &d); err != nil {
			return nil, err
		}
	}
	return newDevice(file, d)
}

func checkAuthority(key []byte) error {
	if len(key) != ed25519.PublicKeySize {
		return fmt.Errorf("the authority's public key has %d bytes, not %d", len(key), ed25519.PublicKeySize)
	}
	return nil
}

// checkName returns an error unless name is valid as a single topic level.
func checkName(name string) error {
	if err := topic.CheckName(name); err != nil || topic.Depth(name) != 1 {
		return fmt.Errorf("%q is not a name for a device: it must be one level of a topic", name)
	}
	return nil
}

// OpenDevice opens an existing Device file.
func OpenDevice(file string) (*Device, error) {
	var d deviceFile
	if err := read(file, &d); err != nil {
		return nil, err
	}
	return newDevice(file, d)
}

func newDevice(file string, state deviceFile) (*Device, error) {
	d := &Device{
		name: state.Name, file: file, state: state, seriesFile: sharedSeriesFile(),
		sealers: map[sender]*sealer{}, replayGuard: newReplayGuard(),
	}
	kem, err := kemWith(state.KEM)
	if err == nil {
		d.private, err = kem.NewPrivateKey(state.PrivateKey)
	}
	for i := range state.Keys {
		err = errors.Join(err, state.Keys[i].check())
	}
	if err != nil {
		return nil, fmt.Errorf("read the keys of device %s: %w", state.Name, err)
	}
	return d, nil
}

// Name returns the device's name.
func (d *Device) Name() string { return d.name }

// PublicKey returns the device's public key in the form that Authority.Grant expects.
func (d *Device) PublicKey() string {
	return base64.RawURLEncoding.EncodeToString(d.private.PublicKey().Bytes())
}

// Topics returns the filters for which the device currently has a key.
func (d *Device) Topics() (all []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, k := range d.state.Keys {
		if k.Until.IsZero() {
			all = append(all, k.Topics)
		}
	}
	return all
}

// Encrypts reports whether payloads for a topic are encrypted.
func (d *Device) Encrypts(topic string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	filter, err := d.keyFor(d.original(topic))
	return filter != "" || err != nil
}

// SetBridge tells the device how a bridge between two brokers rewrites topics, so that payloads can be sealed and
// opened under their original topic. original is the string that the bridge removes from the start of a topic, and may
// be empty. prefix is the string that the bridge puts in its place. Call SetBridge before using the Device.
func (d *Device) SetBridge(prefix, original string) {
	d.bridge.prefix = prefix
	d.bridge.original = original
}

// original returns the topic to which a message was published before a bridge changed it.
func (d *Device) original(topic string) string {
	if rest, ok := strings.CutPrefix(topic, d.bridge.prefix); ok {
		return d.bridge.original + rest
	}
	return topic
}

// keyFor returns the filter whose keys apply to a topic: the most specific one. It returns "" if there is none.
func (d *Device) keyFor(name string) (filter string, err error) {
	if strings.HasPrefix(name, TopicOf("")) { // key messages have an encryption of their own
		return "", nil
	}
	each := func(do func(f string)) {
		for i := range d.state.Keys {
			if f := d.state.Keys[i].Topics; f != filter && topic.Match(f, name) {
				do(f)
			}
		}
		for _, f := range d.state.Revoked {
			if f != filter && topic.Match(f, name) {
				do(f)
			}
		}
	}
	each(func(f string) {
		if filter == "" || topic.Covers(filter, f) {
			filter = f
		}
	})
	each(func(f string) {
		if !topic.Covers(f, filter) {
			err = fmt.Errorf("the keys for %s and %s both apply to %s, and none is more specific", filter, f, name)
		}
	})
	return filter, err
}

// Seal encrypts a payload for a topic. If the topic has no key, the payload is returned unchanged. An empty payload is
// also unchanged, so that it can still clear a retained message.
//
// To prevent publishing plain text by mistake, Seal fails if the topic's key was revoked or if the device has not
// received any keys yet.
func (d *Device) Seal(topic string, payload []byte) ([]byte, error) { return d.seal(topic, payload, 0) }

// SealWill encrypts the payload of a will, which may be published long after it was sealed.
func (d *Device) SealWill(topic string, payload []byte) ([]byte, error) {
	return d.seal(topic, payload, willSender)
}

func (d *Device) seal(topic string, payload []byte, offset uint32) ([]byte, error) {
	if len(payload) == 0 {
		return payload, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	topic = d.original(topic)
	filter, err := d.keyFor(topic)
	switch {
	case err != nil:
		return nil, err
	case d.state.Grant == 0 && len(d.state.Keys) == 0:
		return nil, fmt.Errorf("%w: it has not received any keys yet", ErrNoKey)
	case filter == "":
		return payload, nil
	}
	key := d.current(filter, time.Now())
	if key == nil {
		return nil, fmt.Errorf("%w: the key for %s was revoked", ErrNoKey, filter)
	}
	h := d.number(key, offset)
	s, err := d.sealer(h, key)
	if err != nil {
		return nil, err
	}
	return s.seal(h, topic, payload), nil
}

// WillOutdated reports whether a will from SealWill should be sealed again because readers would refuse it. That
// happens when its key was revoked, or when the topic has since been given its own key. The result is false if the
// device has no key with which to seal it again.
func (d *Device) WillOutdated(topic string, sealed []byte) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	filter, err := d.keyFor(d.original(topic))
	if err != nil || len(sealed) == 0 || d.current(filter, time.Now()) == nil {
		return false
	}
	h, _, err := parse(sealed)
	i := slices.IndexFunc(d.state.Keys, func(k Key) bool { return k.ID == h.key && k.Topics == filter })
	return err != nil || i < 0 || !revokedAt(d.state.Keys[i:]).IsZero()
}

// current returns the key to seal with, which is normally the newest key of filter whose start time has passed. Two
// exceptions allow for a wrong clock on the device. A key that replaces a revoked key is used even before its start
// time. And if all keys start in the future, the newest key is used.
func (d *Device) current(filter string, now time.Time) *Key {
	var last, begun *Key
	for i := range d.state.Keys {
		if k := &d.state.Keys[i]; k.Topics == filter {
			if !k.From.After(now) || (last != nil && k.revokes(last)) {
				begun = k
			}
			last = k
		}
	}
	return cmp.Or(begun, last)
}

// Open decrypts a payload that was received on topic; retained is the message's retain flag. The payload is returned
// unchanged if it is empty or the topic has no key. If the message is this device's key message, Open updates the
// device's keys.
func (d *Device) Open(topic string, payload []byte, retained bool) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if topic = d.original(topic); topic == TopicOf(d.name) {
		return payload, d.updateKeys(payload)
	}
	filter, err := d.keyFor(topic)
	if err != nil {
		return nil, err
	}
	h, ciphertext, err := parse(payload)
	switch {
	case len(payload) == 0, filter == "" && errors.Is(err, ErrNotEncrypted):
		return payload, nil
	case err != nil:
		return nil, err
	}
	for i := range d.state.Keys {
		k := &d.state.Keys[i]
		if k.ID != h.key || k.Topics != filter {
			continue
		}
		if err := checkAccepted(d.state.Keys[i:], retained || h.sender >= willSender, time.Now()); err != nil {
			return nil, err
		}
		s, err := d.sealer(h, k)
		if err != nil {
			return nil, err
		}
		plain, err := s.open(h, topic, ciphertext)
		if err != nil {
			return nil, err
		}
		if !d.replayGuard.accept(h, topic, retained, time.Now()) {
			return nil, ErrReplay
		}
		return plain, nil
	}
	return nil, ErrNoKey
}

// sealer returns the cipher for messages of a sender.
func (d *Device) sealer(h header, key *Key) (*sealer, error) {
	of := sender{h.key, h.sender}
	if s := d.sealers[of]; s != nil {
		return s, nil
	}
	s, err := newSealer(key.Secret, key.Algorithm, h)
	if err != nil {
		return nil, err
	}
	if len(d.sealers) >= maxSenders {
		clear(d.sealers)
	}
	d.sealers[of] = s
	return s, nil
}

// Update applies the keys from a key message. An outdated message is ignored.
func (d *Device) Update(message []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.updateKeys(message)
}

func (d *Device) updateKeys(message []byte) error {
	if len(message) == 0 { // the retained message was removed, which changes no key
		return nil
	}
	if err := checkAuthority(d.state.Authority); err != nil {
		return err
	}
	number, keys, err := openKeys(d.name, message, d.state.Grant, d.private, d.state.Authority)
	if errors.Is(err, ErrOldGrant) {
		return nil
	}
	if err != nil {
		return err
	}
	take := func(f *deviceFile) error {
		if number > f.Grant {
			f.replaceKeys(keys)
			f.Grant = number
		}
		return nil
	}
	_ = take(&d.state) // also if the file cannot be written, because the old keys may be revoked
	clear(d.sealers)
	if d.file == "" {
		return nil
	}
	return edit(d.file, &d.state, take)
}

// replaceKeys replaces the device's keys. Filters that are left without a key are recorded in f.Revoked.
func (f *deviceFile) replaceKeys(keys []Key) {
	has := func(filter string) bool {
		return slices.ContainsFunc(keys, func(k Key) bool { return k.Topics == filter })
	}
	for _, k := range f.Keys {
		if !slices.Contains(f.Revoked, k.Topics) {
			f.Revoked = append(f.Revoked, k.Topics)
		}
	}
	f.Keys = keys
	f.Revoked = slices.DeleteFunc(f.Revoked, has)
}

// Follow subscribes to this device's key messages, and returns once it has applied the retained key message. Later key
// messages are applied by Open. If the client has resumed a session, the server may send queued messages first, so the
// keys may arrive after Follow has returned.
func (d *Device) Follow(ctx context.Context, c *client.Client) error {
	filters := []client.Subscription{client.Filter(TopicOf(d.name), 1)}
	if d.bridge.prefix != "" && d.bridge.original == "" {
		filters = append(filters, client.Filter(d.bridge.prefix+TopicOf(d.name), 1))
	}
	retained, err := c.SubscribeRetained(ctx, func(m *client.Received) { m.Ack() }, filters...)
	if err != nil {
		return fmt.Errorf("subscribe to the keys of %s: %w", d.name, err)
	}
	for _, m := range retained {
		_ = d.Update(m.Payload) // the client reports an error when the message passes through Open
	}
	return nil
}

// Keys returns the device's keys without their secrets, sorted by filter and then by start time.
func (d *Device) Keys() []Key {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := withoutSecrets(d.state.Keys)
	slices.SortFunc(all, func(a, b Key) int { return cmp.Or(cmp.Compare(a.Topics, b.Topics), a.From.Compare(b.From)) })
	return all
}
