//go:build !linux

package load

import (
	"errors"
	"syscall"
	"time"
)

// hasPoller is false because this system has no event loop. Every load uses package client instead, so the stubs in
// this file are never called.
const hasPoller = false

type poller struct{}

func newPoller() (*poller, error)                           { return nil, errors.ErrUnsupported }
func (*poller) adopt(syscall.Conn, int) (socket, error)     { return 0, errors.ErrUnsupported }
func (*poller) watchWrites(socket, int, bool) error         { return errors.ErrUnsupported }
func (*poller) wait(_ time.Duration, ready []int32) []int32 { return ready }
func (*poller) wake()                                       {}
func (*poller) close()                                      {}

type socket int

func (socket) read([]byte) (int, error)  { return 0, errors.ErrUnsupported }
func (socket) write([]byte) (int, error) { return 0, errors.ErrUnsupported }
func (socket) close()                    {}
