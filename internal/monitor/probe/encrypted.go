package probe

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// keys processes the settings for encrypted payloads.
func (b *builder) keys() {
	p := b.p
	if p.Keys == "" {
		if p.KeysPrefix != "" {
			b.fault("keys_prefix", "name them with `keys`", "requires keys")
		}
		return
	}
	if !slices.Contains(p.kind.phases, Subscribe) && !slices.Contains(p.kind.phases, Publish) {
		b.fault("keys", "", "the kind %s has no MQTT payloads", p.Kind)
		return
	}
	if b.o.Elsewhere {
		return
	}
	const hint = "`myelin key grant FILTER NAME --create FILE` creates it"
	name := b.path(p.Keys)
	if i, err := os.Stat(name); err == nil && i.IsDir() {
		if b.o.Location == "" {
			b.fault("keys", "name a file", "%s is a folder with a file for each location, but this one has no name", p.Keys)
			return
		}
		name = filepath.Join(name, b.o.Location+".keys")
	}
	var err error
	if p.device, err = encryption.OpenDevice(name); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("there is no file %s", name)
		}
		b.fault("keys", hint, "%v", err)
		return
	}
	prefix, original, _ := strings.Cut(p.KeysPrefix, "=")
	p.device.SetBridge(prefix, original)
	p.stamp += p.device.Name() + " " + p.device.PublicKey() + "\n" // the file itself changes with new keys
	for _, topic := range []string{p.Publish, p.Subscribe} {
		topic = sample(topic)
		if len(p.device.Topics()) > 0 && !strings.ContainsAny(topic, "+#") && !p.device.Encrypts(topic) {
			b.fault("keys", "create a key for it with `myelin key new`, or use another topic",
				"%s has no key for the topic %s", p.Keys, topic)
			return
		}
	}
}

// keysEvery is how often a probe fetches new encryption keys. Devices start to use a new key after one minute.
const keysEvery = 30 * time.Second

// updateKeys fetches new encryption keys from the server, at most once per keysEvery.
func (r *Run) updateKeys(ctx context.Context, c *raw.Conn) error {
	if r.device == nil || time.Since(time.Unix(0, r.keysAt.Load())) < keysEvery {
		return nil
	}
	r.begin(c, Subscribe)
	topic := encryption.TopicOf(r.device.Name())
	a, err := c.TrySubscribe(ctx, packet.Subscribe{Filters: []packet.Subscription{{Filter: topic}}})
	if err != nil {
		return err
	}
	if a.Codes[0].Failed() {
		return Fail(FailRefused, "the server refuses the topic of the probe's keys", "allow the probe's user to subscribe to "+topic)
	}
	// A server sends retained messages before it answers the next request.
	if _, err := c.Unsubscribe(ctx, topic); err != nil {
		return err
	}
	for _, m := range c.Take(topic) {
		if err := r.device.Update(m.Payload()); err != nil {
			return r.fail(FailResponse, "%v", err)
		}
	}
	r.keysAt.Store(time.Now().UnixNano())
	return nil
}

// encrypt returns the message to send. seal is Device.Seal or Device.SealWill.
func (r *Run) encrypt(m *packet.Message, seal func(*encryption.Device, string, []byte) ([]byte, error)) (*packet.Message, error) {
	if r.device == nil {
		return m, nil
	}
	const hint = "`myelin key grant` gives the probe's device a key for this topic"
	if !r.device.Encrypts(m.Topic) {
		return nil, Fail(FailResponse, "the message was not sent, since the probe has no key for "+m.Topic, hint)
	}
	payload, err := seal(r.device, m.Topic, m.Payload)
	if err != nil {
		return nil, Fail(FailResponse, "encrypt the message: "+err.Error(), hint)
	}
	x := *m
	x.Payload = payload
	return &x, nil
}

// Decrypt returns a received message with its payload decrypted. If decryption fails, it returns the original message
// and the error.
func (p *Probe) Decrypt(m *packet.Publish) (*packet.Publish, error) {
	if p.device == nil {
		return m, nil
	}
	topic := string(m.Topic())
	if !p.device.Encrypts(topic) {
		return m, errors.New("the probe has no key for " + topic)
	}
	payload, err := p.device.Open(topic, m.Payload(), m.Retain())
	if err != nil {
		return m, err
	}
	x := m.Message()
	x.Payload = payload
	x.PayloadFormat = 0
	return packet.NewPublish(x, 0)
}

// Undecryptable converts a decryption error into a failure with a hint.
func Undecryptable(err error) error {
	f := &failure{class: FailResponse, text: err.Error()}
	switch {
	case errors.Is(err, encryption.ErrNoKey):
		f.hint = "does the sender use a key that was revoked, or one of another authority? `myelin key list` shows who has which"
	case errors.Is(err, encryption.ErrNotEncrypted):
		f.hint = "a client without a key publishes to this topic, or a device without its keys"
	case errors.Is(err, encryption.ErrTopic):
		f.hint = "a bridge may have changed the topic: set keys_prefix"
	case errors.Is(err, encryption.ErrChanged), errors.Is(err, encryption.ErrReplay):
		f.hint = "something between the sender and the probe changes or repeats messages"
	}
	return f
}
