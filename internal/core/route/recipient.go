package route

import "iter"

// For says how a message is delivered to the session of sub, which is an element of r.Subs. union combines the
// subscriptions that apply, and is nil if the session does not get the message. If they have several identifiers, the
// session gets one copy for each element of copies. Otherwise copies is nil, and it gets one copy for union.
//
// The parameter own is true if the session published the message itself. Subscriptions with No Local are then ignored.
// [MQTT-3.8.3-3]
func (r *Result[T]) For(sub *Sub[T], own bool) (union *Sub[T], copies []Sub[T]) {
	if own && sub.isNoLocal() {
		return nil, nil
	}
	if r.Overlaps == nil {
		return sub, nil
	}
	switch o := r.Overlaps[sub.To]; {
	case o == nil:
		return sub, nil
	case own:
		return o.own.union, o.own.copies
	default:
		return o.all.union, o.all.copies
	}
}

// Copies yields one subscription for each copy of a message that a session gets. The parameters are those of For.
func (r *Result[T]) Copies(sub *Sub[T], own bool) iter.Seq[*Sub[T]] {
	return func(yield func(*Sub[T]) bool) {
		union, copies := r.For(sub, own)
		if union != nil && copies == nil {
			yield(union)
		}
		for i := range copies {
			if !yield(&copies[i]) {
				return
			}
		}
	}
}

// SameList reports whether r and o share the same non-empty Subs slice, and neither has Groups or Overlaps.
func (r *Result[T]) SameList(o *Result[T]) bool {
	return len(r.Subs) == len(o.Subs) && len(r.Subs) > 0 && &r.Subs[0] == &o.Subs[0] &&
		len(r.Groups)+len(r.Overlaps)+len(o.Groups)+len(o.Overlaps) == 0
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
