package qos

// Receiver is the receiving side of the QoS handshakes. It tracks the identifiers of QoS 2 messages that wait for their
// PUBREL, and counts the messages in flight on this connection. The zero value is ready for use.
type Receiver struct {
	set  []uint32 // open addressing, the length is a power of two; an identifier with flags, or 0
	n    int      // identifiers in set
	used int      // messages in flight on this connection: unacknowledged ones of QoS 1, and identifiers marked with current
	// Max is the Receive Maximum of this side. 0: no limit.
	Max uint16
}

// current marks identifiers whose PUBLISH came on this connection.
const current = 1 << 16

// Publish handles the PUBLISH of a QoS 2 message. dup means that its identifier is in use, so the message has been
// received before [MQTT-4.3.3-10]. ok is false if the peer exceeds the Receive Maximum [MQTT-3.3.4-7].
func (r *Receiver) Publish(id uint16) (dup, ok bool) {
	if i, held := r.find(id); held {
		if r.set[i]&current == 0 { // sent again on a new connection
			if !r.Begin() {
				return true, false
			}
			r.set[i] |= current
		}
		return true, true
	}
	if !r.Begin() {
		return false, false
	}
	if 2*(r.n+1) > len(r.set) {
		r.resize(max(8, 2*len(r.set)))
	}
	i, _ := r.find(id)
	r.set[i] = uint32(id) | current
	r.n++
	return false, true
}

// Begin counts a message in flight. It returns false if the peer exceeds the Receive Maximum. Call Begin and End for
// QoS 1 messages; Publish calls it for QoS 2.
func (r *Receiver) Begin() bool {
	if r.Full() {
		return false
	}
	r.used++
	return true
}

// End is called when the PUBACK of a QoS 1 message is sent.
func (r *Receiver) End() {
	if r.used > 0 {
		r.used--
	}
}

// Release frees an identifier after a PUBREL, or because the message was refused. It returns false if the identifier is
// unknown [MQTT-4.3.3-11].
func (r *Receiver) Release(id uint16) (held bool) {
	i, held := r.find(id)
	if !held {
		return false
	}
	if r.set[i]&current != 0 {
		r.End()
	}
	r.remove(i)
	r.n--
	if r.n == 0 && len(r.set) > 256 {
		r.set = nil
	}
	return true
}

// Full reports whether one more message would exceed the Receive Maximum.
func (r *Receiver) Full() bool { return r.Max != 0 && r.used >= int(r.Max) }

// Held reports whether the identifier waits for its PUBREL.
func (r *Receiver) Held(id uint16) bool { _, ok := r.find(id); return ok }

// Len returns the number of identifiers that wait for their PUBREL.
func (r *Receiver) Len() int { return r.n }

// Resume begins a new connection. The identifiers stay, but no message is in flight yet.
func (r *Receiver) Resume() {
	r.used = 0
	for i := range r.set {
		r.set[i] &^= current
	}
}

// IDs yields the identifiers in no particular order.
func (r *Receiver) IDs(yield func(id uint16) bool) {
	for _, e := range r.set {
		if e != 0 && !yield(uint16(e)) {
			return
		}
	}
}

// Restore adds an identifier that was stored.
func (r *Receiver) Restore(id uint16) {
	if r.Held(id) {
		return
	}
	if 2*(r.n+1) > len(r.set) {
		r.resize(max(8, 2*len(r.set)))
	}
	i, _ := r.find(id)
	r.set[i] = uint32(id)
	r.n++
}

func (r *Receiver) hash(id uint16) int { return int(uint32(id)*40503>>4) & (len(r.set) - 1) }

// find returns the index of an identifier, or of the free place where it belongs.
func (r *Receiver) find(id uint16) (i int, held bool) {
	if len(r.set) == 0 || id == 0 {
		return 0, false
	}
	for i = r.hash(id); r.set[i] != 0; i = (i + 1) & (len(r.set) - 1) {
		if uint16(r.set[i]) == id {
			return i, true
		}
	}
	return i, false
}

// remove removes entry i and closes the gap, so that searches do not stop early.
func (r *Receiver) remove(i int) {
	mask := len(r.set) - 1
	for j := i; ; {
		r.set[i] = 0
		for {
			j = (j + 1) & mask
			if r.set[j] == 0 {
				return
			}
			if h := r.hash(uint16(r.set[j])); (j-h)&mask >= (j-i)&mask {
				break
			}
		}
		r.set[i] = r.set[j]
		i = j
	}
}

func (r *Receiver) resize(n int) {
	old := r.set
	r.set = make([]uint32, n)
	for _, e := range old {
		if e != 0 {
			i, _ := r.find(uint16(e))
			r.set[i] = e
		}
	}
}
