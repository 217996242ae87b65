package broker

import "github.com/myelin-mqtt/myelin/internal/core/event"

func (p forProgram) WatchLosses(f func(clientID string, why DropReason)) (stop func()) {
	return p.b.events.Read(func(e event.Event) {
		isOversized := e.Why == DropTooLarge && e.Text != "" // otherwise the limit is the client's own
		if e.Why != DropQueueFull && e.Why != DropUnreadable && !isOversized {
			return
		}
		isQoS0 := e.Message != nil && e.Message.QoS() == 0
		if !isQoS0 && e.ClientID != "" && !p.Claims().IsOwn(e.ClientID) {
			f(e.ClientID, e.Why)
		}
	}, event.Lost)
}

func (p forProgram) WatchUnretained(f func(why DropReason)) (stop func()) {
	return p.b.events.Read(func(e event.Event) {
		lacksSpace := e.Why == DropRetainFull || e.Why == DropDiskFull || e.Why == DropTooLarge
		if lacksSpace && e.ClientID == "" && e.Message != nil && e.Message.Retain() {
			f(e.Why)
		}
	}, event.Lost)
}

func (p forProgram) NearlyFullOfRetained() bool {
	return p.b.shape.rules().NearlyFullOfRetained(p.b.store.Stats())
}
