package neterror

import (
	"errors"
	"runtime"
	"syscall"
)

// Is reports whether err is caused by the given Unix error, or by its Winsock equivalent on Windows.
func Is(err error, number syscall.Errno) bool {
	if runtime.GOOS == "windows" && errors.Is(err, winsock(number)) {
		return true
	}
	return errors.Is(err, number)
}

// winsock returns the number that Windows Sockets use for an error.
func winsock(number syscall.Errno) syscall.Errno {
	switch number {
	case syscall.EMFILE, syscall.ENFILE:
		return 10024
	case syscall.EADDRINUSE:
		return 10048
	case syscall.EADDRNOTAVAIL:
		return 10049
	case syscall.ENETUNREACH:
		return 10051
	case syscall.EPIPE:
		return 10053
	case syscall.ECONNRESET:
		return 10054
	case syscall.ECONNREFUSED:
		return 10061
	case syscall.EHOSTUNREACH:
		return 10065
	}
	return number
}
