package qos

// The slots of a window have consecutive places, which count like packet identifiers. A message usually has the
// identifier of its place, so that its slot can be computed. Sender.displaced has the places of the others.

// maxID is the highest packet identifier.
const maxID = 65535

// Advance returns the packet identifier that comes n after id. The one after 0, and after the highest, is 1.
func Advance(id uint16, n uint64) uint16 {
	if n == 0 {
		return id
	}
	return uint16((uint64(id)+(n-1)%maxID)%maxID + 1)
}

// Upcoming returns the packet identifier that the next message will get unless it has one, or 0 if all are in use.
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

// Skip reserves the upcoming packet identifier for another kind of packet. It returns 0 if all are in use. The Sender
// will assign the same identifier again after all others. Callers have to skip it then if it is still in use
// [MQTT-2.2.1-3].
func (s *Sender) Skip() (id uint16) {
	if id = s.Upcoming(); id == 0 {
		return 0
	}
	s.push(Slot{ID: id})
	s.trim()
	return id
}

// push appends a slot that has its identifier to the window.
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

// place returns the place of slot i.
func (s *Sender) place(i int) uint16 {
	place := int(s.first) + i
	if place > maxID {
		place -= maxID
	}
	return uint16(place)
}

// index returns the index of the slot at a place. It is beyond the window if there is none.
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
