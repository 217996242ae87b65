//go:build !unix || plainread

package transport

import (
	"net"
	"syscall"
)

// This file is for systems on which a goroutine cannot wait for a socket without reading from it. For tests, the build
// tag plainread selects it on any system.

// sock and wsock need no state. A plainReader reads, and all writes that might block are done by a goroutine.
type (
	sock  struct{}
	wsock struct{}
)

func fileOf(net.Conn) int { return 0 } // unknown

func (g *gconn) init(*Conn) { g.plain = new(plainReader) }

// wait serves the connection. It returns true when the connection has ended, and false after rouse was called.
func (g *gconn) wait(d *goroutines, c *Conn) (over bool) { return g.waitPlain(d, c) }

func (g *gconn) read(p []byte) (int, error) { return g.readPlain(p) }

func (g *gconn) tryWrite(*Turn, [][]byte) (int, error) { return 0, syscall.EAGAIN }

// dead returns false, because a reset is only visible by reading.
func (g *gconn) dead() bool { return false }

const seesReset = false
