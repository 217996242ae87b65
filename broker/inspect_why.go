package broker

import "time"

// Started returns when the broker was created. RecentActivity knows nothing before that time.
func (p forProgram) Started() time.Time { return p.b.wall(p.b.started) }

// Unsent returns how many bytes wait in the broker's socket for a client; SessionInfo.Outbound does not include them.
// It returns 0 if the client is not connected to this broker, or if the system cannot tell.
func (p forProgram) Unsent(clientID string) int {
	c := p.b.registry.connected(clientID)
	if c == nil {
		return 0
	}
	return c.io.Unsent()
}
