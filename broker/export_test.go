package broker

// WaitingPublishers returns how many publishers wait for subscribers.
func (b *Broker) WaitingPublishers() int64 { return b.pacing.waiting.Load() }
