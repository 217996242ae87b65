package store

import (
	"encoding/binary"

	"github.com/myelin-mqtt/myelin/packet"
)

// Connection describes a client's connection. It is stored with the session, so that the access rules can judge the
// client on other nodes and after a restart.
type Connection struct {
	Username, Address, Listener string
	Version                     packet.Version
	FromCertificate             bool   // the user name is from the client's certificate
	Granted                     bool   // its credentials contained permissions
	Grant                       string // the permissions from the credentials, if they can be stored
	Roles                       Roles  // from the credentials, if Grant is empty; read both with GrantAndRoles
	UserID                      string // distinguishes users with the same name, see broker.UserKeeper
	MaxQueued                   int64  // above 0 for a forward: the limit of its queue in bytes
	// Notes are the persistent state of a forward's worker. In a cluster, a Claim does not replace them.
	Notes string
}

// ClientKeeper is implemented by the Engine of a single broker. It remembers who last connected to each session.
type ClientKeeper interface {
	// LastClient returns the last ClaimRequest.User and the last Connection of a session. The Connection is zero if it
	// is not known, and only its user name, listener, grant and roles are certain to be kept. LastClient may read from
	// the disk. ok is false if that read fails or the session does not exist.
	LastClient(clientID string) (owner string, last Connection, ok bool)
}

// Bits of the second byte of a stored Connection.
const (
	connectionCertificate = 1 << iota
	connectionGranted
	connectionUserID  // UserID follows Grant
	connectionForward // MaxQueued follows the strings, and the remaining bytes are the Notes
	connectionRoles   // Roles is the last of the strings
)

// Append appends the encoding of c to b.
func (c *Connection) Append(b []byte) []byte {
	var bits byte
	if c.FromCertificate {
		bits |= connectionCertificate
	}
	if c.Granted {
		bits |= connectionGranted
	}
	if c.UserID != "" {
		bits |= connectionUserID
	}
	if c.Roles != "" {
		bits |= connectionRoles
	}
	if c.MaxQueued > 0 {
		bits |= connectionForward
	}
	b = append(b, byte(c.Version), bits)
	for _, s := range c.texts(bits) {
		b = append(binary.AppendUvarint(b, uint64(len(*s))), *s...)
	}
	if c.MaxQueued > 0 {
		b = append(binary.AppendVarint(b, c.MaxQueued), c.Notes...)
	}
	return b
}

func (c *Connection) texts(bits byte) []*string {
	all := append(make([]*string, 0, 6), &c.Username, &c.Address, &c.Listener, &c.Grant)
	if bits&connectionUserID != 0 {
		all = append(all, &c.UserID)
	}
	if bits&connectionRoles != 0 {
		all = append(all, (*string)(&c.Roles))
	}
	return all
}

// ParseConnection decodes what Append has written.
func ParseConnection(b []byte) (c Connection, err error) {
	if len(b) < 2 {
		return c, ErrDamaged
	}
	c.Version = packet.Version(b[0])
	c.FromCertificate = b[1]&connectionCertificate != 0
	c.Granted = b[1]&connectionGranted != 0
	all := string(b)
	at := 2
	for _, s := range c.texts(b[1]) {
		size, n := binary.Uvarint(b[at:])
		at += n
		if n <= 0 || size > uint64(len(b)-at) {
			return Connection{}, ErrDamaged
		}
		*s = all[at : at+int(size)]
		at += int(size)
	}
	if b[1]&connectionForward != 0 {
		var n int
		if c.MaxQueued, n = binary.Varint(b[at:]); c.MaxQueued <= 0 {
			return Connection{}, ErrDamaged
		}
		c.Notes = all[at+n:]
	}
	return c, nil
}

// ImportedListener, followed by Mosquitto's port, is the listener of an imported session until its client returns.
const ImportedListener = "mosquitto:"
