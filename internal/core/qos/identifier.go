package qos

// Each slot in the window has a number, called its place. Places are consecutive, and wrap from 65535 to 1 like packet
// identifiers. A message's identifier usually equals its place, so its slot can be found by subtraction. Where the two
// differ, Sender.displaced maps the identifier to the place.

// maxID is the highest packet identifier.
const maxID = 65535

// Advance returns the packet identifier that comes n steps after id. Both 0 and 65535 are followed by 1.
func Advance(id uint16, n uint64) uint16 {
	if n == 0 {
		return id
	}
	return uint16((uint64(id)+(n-1)%maxID)%maxID + 1)
}

// Upcoming returns the packet identifier that the Sender will assign next, or 0 if all identifiers are in use.
func (s *Sender) Upcoming() uint16 {
	switch {
	case int(s.win.n) >= maxID:
		return 0
	case s.displaced == nil:
		return max(s.place(int(s.win.n)), 1)
	}
	id := Advance(s.win.at(int(s.win.n)-1).ID, 1)
	for s.inUse(id) {
		id = Advance(id, 1)
	}
	return id
}

// Skip takes the next packet identifier for a packet other than PUBLISH. It returns 0 if all identifiers are in use.
// The Sender reaches the same identifier again when the sequence wraps around. If it is still in use then, the caller
// must skip it again [MQTT-2.2.1-3].
func (s *Sender) Skip() (id uint16) {
	if id = s.Upcoming(); id == 0 {
		return 0
	}
	s.push(Slot{ID: id})
	s.trim()
	return id
}

// push appends x to the window. x.ID must be set.
func (s *Sender) push(x Slot) {
	if s.win.n == 0 {
		s.first = x.ID
	} else if place := s.place(int(s.win.n)); place != x.ID {
		if s.displaced == nil {
			s.displaced = map[uint16]uint16{}
		}
		s.displaced[x.ID] = place
	}
	s.win.push(x, s.Pool)
}

// pop removes the first slot from the window.
func (s *Sender) pop() {
	id := s.win.at(0).ID
	if s.displaced != nil && s.displaced[id] == s.first {
		delete(s.displaced, id)
	}
	s.first = s.place(1)
	s.win.drop()
	if s.win.n == 0 && s.displaced != nil {
		s.first = Advance(id, 1)
		s.displaced = nil
	}
}

// place returns the number of slot i of the window. Slots are numbered consecutively from s.first, and the numbers wrap
// like packet identifiers.
func (s *Sender) place(i int) uint16 {
	place := int(s.first) + i
	if place > maxID {
		place -= maxID
	}
	return uint16(place)
}

// index converts a slot's place to its index in the window. If no slot has that place, the index is past the end of the
// window.
func (s *Sender) index(place uint16) uint16 {
	if place < s.first {
		return place + (maxID - s.first)
	}
	return place - s.first
}

// find returns the slot of an identifier and its index, or nil if it is not in flight.
func (s *Sender) find(id uint16) (p *Slot, i uint16) {
	if i = s.index(id); int32(i) < s.win.n {
		if p = s.win.at(int(i)); p.ID == id && p.State != Free {
			return p, i
		}
	}
	if place, ok := s.displaced[id]; ok {
		i = s.index(place)
		if p = s.win.at(int(i)); p.State != Free {
			return p, i
		}
	}
	return nil, 0
}

// inUse reports whether a message with this identifier is in flight.
func (s *Sender) inUse(id uint16) bool {
	if id == 0 {
		return false
	}
	p, _ := s.find(id)
	return p != nil
}
