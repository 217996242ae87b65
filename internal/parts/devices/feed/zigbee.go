package feed

import (
	"context"

	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
)

// isZigbee reports whether a topic belongs to a gateway whose own list describes its devices.
func (f *Feed) isZigbee(topic string) bool { return zigbee.OwnsTopic(f.o.Broker, topic) }

// Networks returns the Zigbee networks that have a list of devices, as zigbee.Networks.Read does.
func (f *Feed) Networks(ctx context.Context, bases []string) []zigbee.Network {
	return f.networks.Read(ctx, f.zigbeeSource(), bases)
}

func (f *Feed) zigbeeSource() zigbee.Source {
	from := zigbee.Source{Broker: f.o.Broker, Keeps: f.Keeps}
	if f.hasHistory() {
		from.History = f.history
	}
	return from
}
