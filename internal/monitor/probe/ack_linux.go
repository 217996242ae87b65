package probe

import "syscall"

// acknowledge makes the kernel send a TCP ACK at once. By default the kernel delays the ACK by up to 40 ms. A server
// that uses Nagle's algorithm waits for that ACK, which would distort the measurement.
func acknowledge(c syscall.RawConn) {
	_ = c.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 1) // if it fails, measurements are only less accurate
	})
}
