package cluster

import (
	"context"
	"strings"
	"time"
)

const comparePeriod = time.Minute

// Watch runs until ctx ends, or returns why the node has to stop. It logs when the settings of another node differ.
func (n *Node) Watch(ctx context.Context) error {
	defer n.setDrain(nil)
	compare := time.NewTimer(0)
	defer compare.Stop()
	logged := map[string]string{}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.engine.Stopped():
			return n.engine.Err()
		case <-compare.C:
			for _, m := range n.Members(ctx) {
				differs := strings.Join(m.Differs, " ")
				if differs != "" && differs != logged[m.Name] {
					n.o.Logger.Warn("another node has other settings", "node", m.Name, "settings", differs)
				}
				logged[m.Name] = differs
			}
			compare.Reset(comparePeriod)
		}
	}
}
