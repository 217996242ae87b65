package encryption

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/topic"
)

// Authority creates keys and grants them to devices. Its file contains all keys and must be kept secret.
type Authority struct {
	file  string
	state authorityFile
}

// authorityFile is the content of an authority's JSON file.
type authorityFile struct {
	Signer  []byte    `json:"signer"` // seed of the Ed25519 key
	Number  uint64    `json:"number"` // sequence number of the last key message
	Keys    []Key     `json:"keys"`   // in the order of their creation
	Devices []Grantee `json:"devices"`
}

// Grantee is a device known to an Authority.
type Grantee struct {
	Name      string   `json:"name"`
	KEM       uint16   `json:"kem"`
	PublicKey []byte   `json:"public_key"`
	Sender    uint32   `json:"sender"` // the number that identifies the device in its messages
	Topics    []string `json:"topics"` // filters of its keys
}

// Errors returned by an Authority.
var (
	// ErrNoDevice means that the device is unknown to the Authority.
	ErrNoDevice = errors.New("there is no such device")
	// ErrNoTopics means that no key has this filter.
	ErrNoTopics = errors.New("there is no key for these topics")
)

// NewAuthority creates an Authority and its file.
func NewAuthority(file string) (*Authority, error) {
	_, signer, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create the signer of an authority: %w", err)
	}
	a := &Authority{file: file, state: authorityFile{Signer: signer.Seed()}}
	return a, create(file, &a.state)
}

// OpenAuthority opens an existing Authority file.
func OpenAuthority(file string) (*Authority, error) {
	a := &Authority{file: file}
	if err := read(file, &a.state); err != nil {
		return nil, err
	}
	if len(a.state.Signer) != ed25519.SeedSize {
		return nil, fmt.Errorf("%s is not the file of an authority", file)
	}
	return a, nil
}

func (a *Authority) signer() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(a.state.Signer) }

// PublicKey returns the key with which devices verify this authority's key messages.
func (a *Authority) PublicKey() []byte { return a.signer().Public().(ed25519.PublicKey) }

// Keys returns all keys without their secrets.
func (a *Authority) Keys() []Key { return withoutSecrets(a.state.Keys) }

// Devices returns all devices.
func (a *Authority) Devices() []Grantee { return slices.Clone(a.state.Devices) }

// NewKey creates the first key for the topics that match a filter. It fails if another key would apply to some of the
// same topics, and neither filter is more specific than the other. Algorithm 0 means AES128GCM.
func (a *Authority) NewKey(filter string, algorithm Algorithm) error {
	if algorithm == 0 {
		algorithm = AES128GCM
	}
	if algorithmNames[algorithm] == "" {
		return fmt.Errorf("%d is not an algorithm: use AES128GCM, AES256GCM or ChaCha20Poly1305", algorithm)
	}
	if f, err := topic.ParseFilter(filter); err != nil || f.Shared() {
		return errors.Join(fmt.Errorf("%q is not a topic filter", filter), err)
	}
	return edit(a.file, &a.state, func(f *authorityFile) error {
		for _, k := range f.Keys {
			switch {
			case k.Topics == filter:
				return fmt.Errorf("%s already has a key", filter)
			case topic.Overlap(k.Topics, filter) && !topic.Covers(k.Topics, filter) && !topic.Covers(filter, k.Topics):
				return fmt.Errorf("%s and %s have topics in common, and neither is more specific", filter, k.Topics)
			}
		}
		return f.add(filter, algorithm, time.Now())
	})
}

// add creates a key for filter. Its ID is random, so that a device is unlikely to confuse it with a key from another
// authority.
func (f *authorityFile) add(filter string, algorithm Algorithm, from time.Time) error {
	if len(f.Keys) >= maxKeys {
		return fmt.Errorf("an authority cannot have more than %d keys", maxKeys)
	}
	secret := make([]byte, secretBytes)
	id := uint16(0)
	_, _ = rand.Read(secret) // never fails
	for id == 0 || slices.ContainsFunc(f.Keys, func(k Key) bool { return k.ID == id }) {
		id = uint16(randomNumber())
	}
	from = from.UTC().Truncate(time.Second)
	f.Keys = append(f.Keys, Key{ID: id, Topics: filter, Algorithm: algorithm, Secret: secret, From: from})
	return nil
}

const maxKeys = 30_000

func randomNumber() uint32 {
	var b [4]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint32(b[:])
}

const (
	// lead is the delay between creating a key and sealing with it. It gives every connected device time to receive the
	// key before the first message that needs it.
	lead = time.Minute
	// grace is how long devices still accept the old key after a revocation, because some senders get the new key a
	// little late. The value is part of the format of key messages: see Key.revokes.
	grace = 5 * time.Minute
)

// Rotate replaces the key for a topic filter. Devices start sealing with the new key after a minute. overlap is how
// long they keep accepting the old key, which a device that was offline may still use.
func (a *Authority) Rotate(filter string, overlap time.Duration) error {
	return edit(a.file, &a.state, func(f *authorityFile) error { return f.rotate(filter, lead, max(overlap, 2*lead)) })
}

// rotate replaces the key of filter. The parameter begin is the delay until the new key takes effect; zero means that a
// device is being revoked. The parameter end is the delay until the older keys expire.
//
// Devices infer from a key's expiry time whether it was revoked (see Key.revokes). An ordinary rotation must therefore
// neither change the expiry of a revoked key nor set an expiry that looks like a revocation.
func (f *authorityFile) rotate(filter string, begin, end time.Duration) error {
	first := slices.IndexFunc(f.Keys, func(k Key) bool { return k.Topics == filter })
	if first < 0 {
		return fmt.Errorf("%w: %s", ErrNoTopics, filter)
	}
	now := time.Now()
	if err := f.add(filter, f.Keys[first].Algorithm, now.Add(begin)); err != nil {
		return err
	}
	old := &f.Keys[first]
	until := now.Add(end).UTC().Truncate(time.Second)
	for i := first + 1; i < len(f.Keys); i++ {
		k := &f.Keys[i]
		if k.Topics != filter {
			continue
		}
		if !k.revokes(old) && (old.Until.IsZero() || old.Until.After(until)) {
			old.Until = until
			if begin > 0 && k.revokes(old) {
				old.Until = until.Add(time.Second)
			}
		}
		old = k
	}
	return nil
}

// Grant gives a device the keys for a topic filter. publicKey is Device.PublicKey; it may be empty if the Authority
// already knows the device.
func (a *Authority) Grant(device, publicKey, filter string) error {
	if err := checkName(device); err != nil {
		return err
	}
	public, err := base64.RawURLEncoding.DecodeString(publicKey)
	if err != nil {
		return fmt.Errorf("the device's public key is damaged: %w", err)
	}
	return edit(a.file, &a.state, func(f *authorityFile) error {
		if !slices.ContainsFunc(f.Keys, func(k Key) bool { return k.Topics == filter }) {
			return fmt.Errorf("%w: %s", ErrNoTopics, filter)
		}
		g := f.find(device)
		if g == nil {
			if len(public) == 0 {
				return fmt.Errorf("%w as %s: its public key is needed", ErrNoDevice, device)
			}
			f.Devices = append(f.Devices, Grantee{Name: device})
			g = &f.Devices[len(f.Devices)-1]
		}
		if len(public) > 0 && !bytes.Equal(public, g.PublicKey) {
			// A device with a new key file does not know how many messages it sent before, so it needs a new sender
			// number. The number is random, since the authority's file may be an old copy that lacks some devices.
			g.Sender = 0
			for sender := uint32(0); g.Sender == 0; sender = randomNumber() % pageSender {
				if !slices.ContainsFunc(f.Devices, func(g Grantee) bool { return g.Sender == sender }) {
					g.Sender = sender
				}
			}
			kem := kemHybrid
			if len(public) == 32 {
				kem = kemX25519
			}
			if _, err := kem.NewPublicKey(public); err != nil {
				return fmt.Errorf("the device's public key is damaged: %w", err)
			}
			g.KEM = kem.ID()
			g.PublicKey = public
		}
		if !slices.Contains(g.Topics, filter) {
			g.Topics = append(g.Topics, filter)
		}
		return nil
	})
}

func (f *authorityFile) find(device string) *Grantee {
	for i := range f.Devices {
		if f.Devices[i].Name == device {
			return &f.Devices[i]
		}
	}
	return nil
}

// Revoke withdraws a device's keys for filter, or all its keys if filter is empty. The keys are replaced immediately,
// so the device cannot read messages from any sender that has received the new keys. Five minutes later, devices refuse
// all messages sealed with the old keys, including retained messages.
func (a *Authority) Revoke(device, filter string) error {
	return edit(a.file, &a.state, func(f *authorityFile) error {
		g := f.find(device)
		if g == nil {
			return fmt.Errorf("%w: %s", ErrNoDevice, device)
		}
		taken := g.Topics
		if filter != "" {
			if !slices.Contains(g.Topics, filter) {
				return fmt.Errorf("%s has no key for %s", device, filter)
			}
			taken = []string{filter}
		}
		g.Topics = slices.DeleteFunc(slices.Clone(g.Topics), func(t string) bool { return slices.Contains(taken, t) })
		for _, t := range taken {
			if err := f.rotate(t, 0, grace); err != nil {
				return err
			}
		}
		return nil
	})
}

// Message is a key message, to be published as a retained message at QoS 1.
type Message struct {
	Device, Topic string
	Payload       []byte
}

// Messages returns the current key message of each device. Publish all of them after each change.
func (a *Authority) Messages() (all []Message, err error) {
	err = edit(a.file, &a.state, func(f *authorityFile) error {
		// A copy of this file may be older than the last key message, so the number follows the clock.
		f.Number = max(f.Number+1, uint64(time.Now().UnixMilli()))
		signer := ed25519.NewKeyFromSeed(f.Signer)
		for _, g := range f.Devices {
			kem, err := kemWith(g.KEM)
			if err != nil {
				return err
			}
			public, err := kem.NewPublicKey(g.PublicKey)
			if err != nil {
				return fmt.Errorf("the public key of %s is damaged: %w", g.Name, err)
			}
			var keys []Key
			for _, k := range f.Keys {
				if slices.Contains(g.Topics, k.Topics) {
					k.Sender = g.Sender
					keys = append(keys, k)
				}
			}
			m := Message{Device: g.Name, Topic: TopicOf(g.Name)}
			if m.Payload, err = sealKeys(g.Name, f.Number, keys, public, signer); err != nil {
				return err
			}
			all = append(all, m)
		}
		return nil
	})
	return all, err
}
