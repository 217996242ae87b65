package main

import (
	"context"
	"errors"
	"net"
	"sync"
)

// line is the network between a device and the broker. While it is cut, packets are lost and neither side is told, as
// with a weak radio signal or a plug that was pulled.
type line struct {
	mu     sync.Mutex
	mended chan struct{} // closed when the line works again; nil: it works
}

// cut breaks the line.
func (l *line) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mended == nil {
		l.mended = make(chan struct{})
	}
}

// mend repairs the line. Any connection that lost packets while the line was cut is then closed.
func (l *line) mend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mended != nil {
		close(l.mended)
		l.mended = nil
	}
}

// broken returns a channel that is closed when the line works again, or nil if it works.
func (l *line) broken() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mended
}

// dial connects through the line, for client.Options.Dial.
func (l *line) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if l.broken() != nil {
		return nil, errors.New("no signal")
	}
	server, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	device, end := net.Pipe()
	go l.carry(end, server)
	go l.carry(server, end)
	return device, nil
}

// carry forwards bytes in one direction between two connections, and closes both when either ends. If data arrives
// while the line is cut, carry drops the data and stops forwarding. It closes nothing until the line is repaired, so
// neither side is told of the cut.
func (l *line) carry(to, from net.Conn) {
	defer to.Close()
	defer from.Close()
	buffer := make([]byte, 4096)
	for {
		n, err := from.Read(buffer)
		if mended := l.broken(); mended != nil {
			<-mended
			return
		}
		if err == nil {
			_, err = to.Write(buffer[:n])
		}
		if err != nil {
			return
		}
	}
}
