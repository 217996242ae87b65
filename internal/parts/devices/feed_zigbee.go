package devices

import "context"

// isZigbee reports whether a topic belongs to a gateway whose own list describes its devices.
func (f *feed) isZigbee(topic string) bool { return ZigbeeOwnsTopic(f.o.Broker, topic) }

// Networks returns the Zigbee networks that have a list of devices, as ZigbeeNetworks.Read does.
func (f *feed) Networks(ctx context.Context, bases []string) []ZigbeeNetwork {
	return f.networks.Read(ctx, f.zigbeeSource(), bases)
}

func (f *feed) zigbeeSource() ZigbeeSource {
	from := ZigbeeSource{Broker: f.o.Broker, Keeps: f.keeps}
	if f.hasHistory() {
		from.History = f.history
	}
	return from
}
