package broker

func (p forProgram) DataDir() string {
	o := p.b.options()
	if o.Durability == "memory" {
		return ""
	}
	return o.DataDir
}

func (p forProgram) MaxPacketSize() int { return p.b.options().MaxPacketSize }
