package route

// For returns the subscription through which one of r.Subs gets a message, and the identifiers of all that match if
// there are several. It returns nil if the session does not get it. own means that the session has published the
// message, which it does not get through subscriptions with No Local. [MQTT-3.8.3-3]
func (r *Result[T]) For(sub *Sub[T], own bool) (_ *Sub[T], ids []uint32) {
	if own {
		if sub.Opts&NoLocal != 0 {
			return nil, nil
		}
		if o, ok := r.Own[sub.To]; ok {
			return new(o.Sub), o.IDs
		}
	}
	if r.More == nil {
		return sub, nil
	}
	return sub, r.More[sub.To]
}

// SameList reports whether both results are one list of subscribers, and have nothing else.
func (r *Result[T]) SameList(o *Result[T]) bool {
	return len(r.Subs) == len(o.Subs) && len(r.Subs) > 0 && &r.Subs[0] == &o.Subs[0] &&
		len(r.Groups)+len(r.More)+len(r.Own)+len(o.Groups)+len(o.More)+len(o.Own) == 0
}

// Sends returns the QoS and the RETAIN flag with which the subscriber gets a message that was published with these.
// [MQTT-3.8.4-8], [MQTT-3.3.1-12], [MQTT-3.3.1-13]
func (s *Sub[T]) Sends(qos uint8, retain bool) (uint8, bool) {
	return min(qos, s.QoS), retain && s.Opts&RetainAsPublished != 0
}

// Queues reports whether the subscriber gets a message from the store: with QoS 1 and 2 if its session is Durable.
// With qos0 it gets the others from there, too, even while it is connected, or they would overtake the queue.
func (s *Sub[T]) Queues(qos uint8, retain, qos0 bool) bool {
	return s.Opts&Durable != 0 && ((qos > 0 && s.QoS > 0) || qos0 || s.Opts&Patient != 0 || (retain && s.Opts&Forward != 0))
}
