package main

import (
	"context"
	"errors"
	"net"
	"sync"
)

// line is the network between a device and the broker. While it is cut, packets are lost and neither side is notified,
// as with a weak radio signal or a pulled plug.
type line struct {
	mu     sync.Mutex
	mended chan struct{} // closed when the link is restored; nil while it is up
}

// cut takes the link down.
func (l *line) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mended == nil {
		l.mended = make(chan struct{})
	}
}

// mend restores the link. Any connection that lost packets while the link was down is then closed.
func (l *line) mend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mended != nil {
		close(l.mended)
		l.mended = nil
	}
}

// broken returns a channel that is closed when the link is restored, or nil if it is up.
func (l *line) broken() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mended
}

// dial connects through the link, for client.Options.Dial.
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

// carry forwards bytes in one direction between two connections, and closes both when either closes. If data arrives
// while the link is down, carry drops the data and stops forwarding. It closes nothing until the link is restored, so
// neither side notices the outage.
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
