package client

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// Encryption encrypts and decrypts payloads end to end. Its methods may be called from any goroutine, and must not
// change the payload passed to them.
//
// An Encryption that leaves some topics unencrypted should also have the method Encrypts(topic string) bool. Request
// and Respond use it to keep the response to an encrypted request encrypted.
type Encryption interface {
	// Seal returns the payload to publish on a topic.
	Seal(topic string, payload []byte) ([]byte, error)
	// SealWill returns the payload of the will. It is called for each connection.
	SealWill(topic string, payload []byte) ([]byte, error)
	// Open returns the decrypted payload of a received message. retained is true for a retained message.
	Open(topic string, payload []byte, retained bool) ([]byte, error)
}

// ReplayMemory is an Encryption that records received messages in a file, so that it recognizes replayed messages even
// after the program restarts. The client uses this feature if Options.Store is a *File, and places the record in that
// store's directory.
type ReplayMemory interface {
	Encryption
	// Remember loads the record of received messages from file, and adds to that record until the returned Closer is
	// closed.
	Remember(file string) (io.Closer, error)
	// Done records that a message was processed. It gets the arguments of Open, before the message is acknowledged. It
	// must not call the client.
	Done(topic string, payload []byte, retained bool)
}

// WillChecker is an Encryption that can tell when an encrypted will is outdated, meaning that subscribers would reject
// it. MQTT cannot replace a will during a connection. So the client reconnects to replace an outdated will, unless
// Options.NoReconnect is set.
type WillChecker interface {
	Encryption
	// WillOutdated reports whether a result of SealWill must be replaced. It is called after each successful Open,
	// which may have brought new keys.
	WillOutdated(topic string, sealed []byte) bool
}

// exposesResponse reports whether a request is encrypted, and its response would not be.
func (c *Client) exposesResponse(requestTopic, responseTopic string) bool {
	keys, ok := c.o.Encryption.(interface{ Encrypts(topic string) bool })
	return ok && keys.Encrypts(requestTopic) && !keys.Encrypts(responseTopic)
}

// checkResponseKey returns an error if a request is encrypted, and its response would not be.
func (c *Client) checkResponseKey(requestTopic, responseTopic string) error {
	if c.exposesResponse(requestTopic, responseTopic) {
		return fmt.Errorf("the request on %q is encrypted, but its response topic %q has no key", requestTopic, responseTopic)
	}
	return nil
}

var errNewWill = errors.New("the will must be encrypted with a new key")

// checkWill ends the connection if its encrypted will is outdated, so that the client reconnects with a new will. It
// sends a DISCONNECT first, which makes the server discard the old will.
func (c *Client) checkWill() {
	checker, ok := c.o.Encryption.(WillChecker)
	if !ok || c.o.Will == nil || c.o.NoReconnect {
		return
	}
	c.mu.Lock()
	conn := c.conn
	c.mu.Unlock()
	if conn == nil || !checker.WillOutdated(conn.will.Topic, conn.will.Payload) {
		return
	}
	if !conn.cause.CompareAndSwap(nil, &errNewWill) {
		return // the connection is already ending
	}
	_ = conn.SetReadDeadline(time.Now().Add(c.o.AckTimeout)) // in case the server does not close the connection
	c.mu.Lock()
	conn.queueDisconnect(&packet.Disconnect{})
	c.mu.Unlock()
	c.wakeWriter()
}

// openReplayFile opens the file in which the Encryption records received messages. It does nothing unless the Store is
// a File and the Encryption is a ReplayMemory.
func (c *Client) openReplayFile() (err error) {
	folder, stored := c.o.Store.(*File)
	memory, ok := c.o.Encryption.(ReplayMemory)
	if !stored || !ok {
		return nil
	}
	if c.replayFile, err = memory.Remember(folder.folder.path(receivedName)); err != nil {
		return err
	}
	c.replays = memory
	return nil
}

// closeReplayFile closes the file in which the Encryption records received messages.
func (c *Client) closeReplayFile() {
	if c.replayFile == nil {
		return
	}
	if err := c.replayFile.Close(); err != nil {
		c.alarm.Error("messages that were received may be accepted again after a restart", "err", err)
	}
}

// processed records that a message was handled; mu is held.
func (c *Client) processed(m *Received) {
	if m.sealed == nil {
		return
	}
	if c.replays != nil {
		c.replays.Done(m.Topic, m.sealed, m.Retain)
	}
	delete(c.decrypted, sha256.Sum256(m.sealed))
	m.sealed = nil
}

// withPayload returns a copy of m that carries the given payload, marked as binary. If payload is empty, or is the same
// slice as m.Payload, it returns an unmodified copy.
func withPayload(m *Message, payload []byte) *Message {
	x := *m
	if len(payload) > 0 && (len(m.Payload) != len(payload) || &payload[0] != &m.Payload[0]) {
		x.Payload = payload
		x.PayloadFormat = 0
	}
	return &x
}

// will returns the will for the next connection. The will is encrypted anew for each connection, because the server may
// publish it once per connection.
func (c *Client) will() (*packet.Will, error) {
	if c.o.Will == nil || c.o.Encryption == nil {
		return c.o.Will, nil
	}
	payload, err := c.o.Encryption.SealWill(c.o.Will.Topic, c.o.Will.Payload)
	if err != nil {
		return nil, fmt.Errorf("encrypt the will: %w", err)
	}
	w := *c.o.Will
	w.Message = *withPayload(&w.Message, payload)
	return &w, nil
}

// open replaces the payload of a received message by the decrypted one.
func (m *Received) open() error {
	c := m.c
	sealed := m.Payload
	payload, err := c.o.Encryption.Open(m.Topic, sealed, m.Retain)
	if err != nil {
		return err
	}
	c.checkWill()
	m.Payload = payload
	waits := c.o.ManualAck && m.QoS == 1
	if !waits && c.replays == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m.sealed = sealed
	if waits {
		if c.decrypted == nil {
			c.decrypted = map[[sha256.Size]byte]*Received{}
		}
		c.decrypted[sha256.Sum256(sealed)] = m
	}
	return nil
}

// decrypt decrypts a received message and reports whether it succeeded. After a failure the message must not be passed
// to handlers.
func (m *Received) decrypt() bool {
	err := m.open()
	if err == nil {
		return true
	}
	c := m.c
	sealed := m.Payload
	c.mu.Lock()
	if first := c.decrypted[sha256.Sum256(sealed)]; first != nil && first.conn != m.conn && first.Topic == m.Topic {
		// The server has resent a message that its handler has not acknowledged yet. Make the handler's Ack apply to
		// the new copy.
		first.conn = m.conn
		first.place = m.place
		c.mu.Unlock()
		return false
	}
	c.stats.Undecryptable++
	c.mu.Unlock()
	c.warn(c.o.OnUndecryptable != nil, "a message was not decrypted", "topic", m.Topic, "err", err)
	if c.o.OnUndecryptable != nil {
		c.o.OnUndecryptable(m, err)
	}
	m.Ack() // with Options.ManualAck, nothing else would acknowledge the message
	return false
}
