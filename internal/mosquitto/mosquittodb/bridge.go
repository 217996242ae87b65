package mosquittodb

import (
	"fmt"
	"math"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
)

// localPrefix is what Mosquitto puts before the client ID of a bridge to name its local session, unless the option
// local_clientid names it.
const localPrefix = "local."

// Bridge is a bridge in Myelin's configuration.
type Bridge struct {
	Name     string
	ClientID string // at the remote broker
	LocalID  string // of its session in the file; "" for the default
	// Notes tell the bridge that its session continues the one at the remote broker; see store.Connection.
	Notes string
}

// BridgeQueue counts the messages that wait for a bridge after the import.
type BridgeQueue struct {
	Name   string
	Queued int
}

// findBridges marks the sessions of bridges.
func (i *importer) findBridges() error {
	for k, b := range i.Bridges {
		s := i.byID[b.LocalID]
		if b.LocalID != "" && s == nil {
			return fmt.Errorf("the file has no session %q for the bridge %s", b.LocalID, b.Name)
		}
		if usual := i.byID[localPrefix+b.ClientID]; s == nil && usual != nil && usual.port == 0 {
			s = usual
		}
		if s != nil && s.bridge != nil {
			return fmt.Errorf("the bridges %s and %s both match the session %q: choose with --bridge", s.bridge.Name, b.Name, s.id)
		}
		if s != nil {
			s.bridge = &i.Bridges[k]
		}
	}
	for _, s := range i.sessions {
		if s.bridge != nil || s.port != 0 || !strings.HasPrefix(s.id, localPrefix) {
			continue
		}
		var err error
		if s.isOfUnknownBridge, err = i.subscribesAsBridge(s); err != nil {
			return err
		}
	}
	return nil
}

// subscribesAsBridge reports whether a session has subscriptions, and all have the options that Mosquitto gives to
// those of a bridge.
func (i *importer) subscribesAsBridge(s *session) (bool, error) {
	for _, at := range s.subs {
		sub, err := i.f.record(at, random).subscription()
		if err != nil || !sub.NoLocal || !sub.RetainAsPublished {
			return false, err
		}
	}
	return len(s.subs) > 0, nil
}

// targetID returns the client ID that the session gets in the store.
func (s *session) targetID() string {
	if s.bridge != nil {
		return store.ForwardPrefix + s.bridge.Name
	}
	return s.id
}

// describeBridge completes the line of a bridge's session. The bridge sets its subscriptions and its limit when it
// starts.
func (i *importer) describeBridge(s *session, l *disk.SessionLine) {
	c := store.ForwardConnection(math.MaxInt64)
	// A new bridge frees all packet identifiers at the remote broker, which is safer if the file is outdated. But that
	// would repeat the QoS 2 messages in flight.
	if len(l.Inbound)+len(l.Outbound) > 0 {
		c.Notes = s.bridge.Notes
	}
	l.Connection = new(disk.ConnectionLine(c))
	l.Expiry = math.MaxUint32
	l.Detached = when(i.now)
	i.report.Bridges = append(i.report.Bridges, BridgeQueue{s.bridge.Name, len(s.out)})
}
