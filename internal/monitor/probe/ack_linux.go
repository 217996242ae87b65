package probe

import "syscall"

// acknowledge makes the kernel acknowledge received data at once. By default it waits up to 40 ms for data to send,
// and a server that uses Nagle's algorithm waits for it, which would distort the measurement.
func acknowledge(c syscall.RawConn) {
	_ = c.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 1) // if it fails, measurements are only less accurate
	})
}
