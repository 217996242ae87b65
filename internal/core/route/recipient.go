package route

// For returns the subscription to use when delivering a message to sub, which is an element of r.Subs. It returns nil
// if the session does not get the message. If several subscription identifiers apply, they are returned in ids.
//
// The parameter own is true if the session published the message itself. Subscriptions with No Local are then ignored.
// [MQTT-3.8.3-3]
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

// SameList reports whether r and o share the same non-empty Subs slice, and neither has entries in Groups, More or Own.
func (r *Result[T]) SameList(o *Result[T]) bool {
	return len(r.Subs) == len(o.Subs) && len(r.Subs) > 0 && &r.Subs[0] == &o.Subs[0] &&
		len(r.Groups)+len(r.More)+len(r.Own)+len(o.Groups)+len(o.More)+len(o.Own) == 0
}

// Sends converts the QoS and RETAIN flag of a published message to the values with which the subscriber receives it.
// [MQTT-3.8.4-8], [MQTT-3.3.1-12], [MQTT-3.3.1-13]
func (s *Sub[T]) Sends(qos uint8, retain bool) (uint8, bool) {
	return min(qos, s.QoS), retain && s.Opts&RetainAsPublished != 0
}

// Queues reports whether a message reaches the subscriber through the store. For a Durable session this is true of
// every delivery at QoS 1 or 2. It is true of a delivery at QoS 0 if qos0 is set, or if the Patient or Forward option
// asks for it. This holds even while the client is connected, because the message would otherwise overtake the queue.
func (s *Sub[T]) Queues(qos uint8, retain, qos0 bool) bool {
	if s.Opts&Durable == 0 {
		return false
	}
	if qos > 0 && s.QoS > 0 {
		return true
	}
	return qos0 || s.Opts&Patient != 0 || (retain && s.Opts&Forward != 0)
}
