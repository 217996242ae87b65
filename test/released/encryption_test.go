//lint:file-ignore SA1019 Deprecated names must keep working.

package released

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/encryption"
)

// TestEncryptionAPI compiles a use of each exported name.
func TestEncryptionAPI(*testing.T) {
	var _ error = encryption.ErrChanged
	var _ error = encryption.ErrNoDevice
	var _ error = encryption.ErrNoKey
	var _ error = encryption.ErrNoTopics
	var _ error = encryption.ErrNotEncrypted
	var _ error = encryption.ErrOldGrant
	var _ error = encryption.ErrReplay
	var _ error = encryption.ErrSigner
	var _ error = encryption.ErrTopic
	var _ func(file string) (*encryption.Authority, error) = encryption.NewAuthority
	var _ func(file string, name string, authority []byte, kind encryption.KeyKind) (*encryption.Device, error) = encryption.NewDevice
	var _ func(file string) (*encryption.Authority, error) = encryption.OpenAuthority
	var _ func(file string) (*encryption.Device, error) = encryption.OpenDevice
	var _ func(device string) string = encryption.TopicOf
	var _ = encryption.Algorithm(*new(uint8))
	_ = func(x *encryption.Algorithm) {
		var _ func() ([]byte, error) = x.MarshalText
		var _ func() string = x.String
		var _ func(text []byte) error = x.UnmarshalText
	}
	_ = func(x *encryption.Authority) {
		var _ func() []encryption.Grantee = x.Devices
		var _ func(device string, publicKey string, filter string) error = x.Grant
		var _ func() []encryption.Key = x.Keys
		var _ func() (all []encryption.Message, err error) = x.Messages
		var _ func(filter string, algorithm encryption.Algorithm) error = x.NewKey
		var _ func() []byte = x.PublicKey
		var _ func(device string, filter string) error = x.Revoke
		var _ func(filter string, overlap time.Duration) error = x.Rotate
	}
	_ = func(x *encryption.Device) {
		var _ func(topic string, payload []byte, retained bool) = x.Done
		var _ func(topic string) bool = x.Encrypts
		var _ func(ctx context.Context, c *client.Client) error = x.Follow
		var _ func() []encryption.Key = x.Keys
		var _ func() string = x.Name
		var _ func(topic string, payload []byte, retained bool) ([]byte, error) = x.Open
		var _ func() string = x.PublicKey
		var _ func(file string) (io.Closer, error) = x.Remember
		var _ func(topic string, payload []byte) ([]byte, error) = x.Seal
		var _ func(topic string, payload []byte) ([]byte, error) = x.SealWill
		var _ func(prefix string, original string) = x.SetBridge
		var _ func() (all []string) = x.Topics
		var _ func(message []byte) error = x.Update
		var _ func(topic string, sealed []byte) bool = x.WillOutdated
	}
	_ = func(x *encryption.Grantee) {
		var _ string = x.Name
		var _ uint16 = x.KEM
		var _ []byte = x.PublicKey
		var _ uint32 = x.Sender
		var _ []string = x.Topics
	}
	_ = func(x *encryption.Key) {
		var _ uint16 = x.ID
		var _ string = x.Topics
		var _ encryption.Algorithm = x.Algorithm
		var _ []byte = x.Secret
		var _ uint32 = x.Sender
		var _ time.Time = x.From
		var _ time.Time = x.Until
	}
	var _ = encryption.KeyKind(*new(bool))
	var _ encryption.KeyKind
	_ = func(x *encryption.Message) {
		var _ string = x.Device
		var _ string = x.Topic
		var _ []byte = x.Payload
	}
}

func TestConstantsOfEncryption(t *testing.T) {
	for _, x := range []struct {
		name      string
		got, want any
	}{
		{"encryption.AES128GCM", encryption.AES128GCM, encryption.Algorithm(1)},
		{"encryption.AES256GCM", encryption.AES256GCM, encryption.Algorithm(3)},
		{"encryption.ChaCha20Poly1305", encryption.ChaCha20Poly1305, encryption.Algorithm(24)},
		{"encryption.Hybrid", encryption.Hybrid, encryption.KeyKind(false)},
		{"encryption.Overhead", encryption.Overhead, 40},
		{"encryption.X25519", encryption.X25519, encryption.KeyKind(true)},
	} {
		if x.got != x.want {
			t.Errorf("%s is %v, and was %v", x.name, x.got, x.want)
		}
	}
}
