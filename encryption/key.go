package encryption

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/topic"
)

// Key is a key for the topics that match a filter.
type Key struct {
	ID        uint16    `json:"id"`
	Topics    string    `json:"topics"` // filter
	Algorithm Algorithm `json:"algorithm"`
	Secret    []byte    `json:"secret"` // 32 bytes
	// Sender is the device's number, from which the device derives the sender field of its messages. It is 0 in an
	// Authority.
	Sender uint32 `json:"sender,omitempty"`
	// From is when devices start sealing with this key. Until is when they stop accepting new messages sealed with it,
	// or zero if the key has not been replaced. Retained messages and wills can still be opened after Until, unless a
	// device that had the key is revoked.
	From  time.Time `json:"from"`
	Until time.Time `json:"until,omitzero"`
}

const secretBytes = 32

// revokes reports whether k replaced the previous key of its filter because a device was revoked. Key messages do not
// state the reason, so it is inferred from the times. The previous key expires exactly one grace period after the start
// of k only in the case of a revocation.
func (k *Key) revokes(previous *Key) bool { return previous.Until.Equal(k.From.Add(grace)) }

// revokedAt returns the time at which keys[0] was revoked, or the zero time if it never was. The keys must be ordered
// from oldest to newest.
//
// Revoking a later key of the same filter also revokes keys[0], because the revoked device was given all earlier keys
// too. The earliest such revocation counts.
func revokedAt(keys []Key) time.Time {
	previous := &keys[0]
	for i := 1; i < len(keys); i++ {
		if k := &keys[i]; k.Topics == previous.Topics {
			if k.revokes(previous) {
				return k.From
			}
			previous = k
		}
	}
	return time.Time{}
}

// checkAccepted returns an error if messages sealed with keys[0] are no longer accepted. kept is true for a retained
// message or a will, which a broker may have stored for a long time and which may therefore use a replaced key.
//
// That exception does not apply to a revoked key: anyone with the secret can choose the sender, the message number and
// the retain flag, so nothing proves that a message predates the revocation.
func checkAccepted(keys []Key, kept bool, now time.Time) error {
	until := keys[0].Until
	if until.IsZero() {
		return nil
	}
	// A clock that is far behind the revocation is wrong, and must not extend the grace.
	if at := revokedAt(keys); !at.IsZero() && now.Sub(at).Abs() > grace {
		return fmt.Errorf("%w: it was revoked at %s", ErrNoKey, at.Format(time.RFC3339))
	}
	if !kept && now.After(until) {
		return fmt.Errorf("%w: it was replaced at %s", ErrNoKey, until.Format(time.RFC3339))
	}
	return nil
}

// withoutSecrets returns copies of the keys that may be shown.
func withoutSecrets(keys []Key) []Key {
	all := slices.Clone(keys)
	for i := range all {
		all[i].Secret = nil
	}
	return all
}

// MarshalText implements encoding.TextMarshaler.
func (a Algorithm) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Algorithm) UnmarshalText(text []byte) error {
	for x, name := range algorithmNames {
		if name == string(text) {
			*a = x
			return nil
		}
	}
	return fmt.Errorf("%q is not an algorithm: use AES-128-GCM, AES-256-GCM or ChaCha20-Poly1305", text)
}

// check validates a key from a file or a message.
func (k *Key) check() error {
	switch {
	case len(k.Secret) != secretBytes:
		return fmt.Errorf("the secret of key %d has %d bytes, not %d", k.ID, len(k.Secret), secretBytes)
	case k.Algorithm.String() == "":
		return fmt.Errorf("key %d has the unknown algorithm %d", k.ID, k.Algorithm)
	case k.Sender >= pageSender:
		return fmt.Errorf("the sender of key %d is too high", k.ID)
	}
	f, err := topic.ParseFilter(k.Topics)
	if err == nil && f.Shared() {
		err = errors.New("it is a shared subscription")
	}
	if err != nil {
		return fmt.Errorf("the topics of key %d: %w", k.ID, err)
	}
	return nil
}

// append encodes the key for a key message.
func (k *Key) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, k.ID)
	b = binary.BigEndian.AppendUint32(b, k.Sender)
	b = append(b, byte(k.Algorithm))
	b = binary.BigEndian.AppendUint64(b, uint64(k.From.Unix()))
	until := uint64(0)
	if !k.Until.IsZero() {
		until = uint64(k.Until.Unix())
	}
	b = binary.BigEndian.AppendUint64(b, until)
	b = append(b, k.Secret...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(k.Topics)))
	return append(b, k.Topics...)
}

const keyHead = 2 + 4 + 1 + 8 + 8 + secretBytes + 2

// parseKeys decodes a sequence of keys that were encoded by Key.append.
func parseKeys(b []byte) (all []Key, err error) {
	for len(b) > 0 {
		if len(b) < keyHead {
			return nil, errors.New("a key is incomplete")
		}
		k := Key{
			ID: binary.BigEndian.Uint16(b), Sender: binary.BigEndian.Uint32(b[2:]), Algorithm: Algorithm(b[6]),
			From: time.Unix(int64(binary.BigEndian.Uint64(b[7:])), 0).UTC(), Secret: append([]byte(nil), b[23:23+secretBytes]...),
		}
		if until := int64(binary.BigEndian.Uint64(b[15:])); until != 0 {
			k.Until = time.Unix(until, 0).UTC()
		}
		n := int(binary.BigEndian.Uint16(b[keyHead-2:]))
		if b = b[keyHead:]; len(b) < n {
			return nil, errors.New("the topics of a key are incomplete")
		}
		k.Topics = string(b[:n])
		b = b[n:]
		if err := k.check(); err != nil {
			return nil, err
		}
		all = append(all, k)
	}
	return all, nil
}
