// Package systemd connects a daemon to systemd: it reports the state of the program (sd_notify), and takes over the
// sockets that systemd has opened for it. The caller passes the environment.
//
// Start with Open, for notifications, and Sockets.
package systemd

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

// Manager is the service manager that started the program. The methods of a nil Manager do nothing.
type Manager struct {
	to       *net.UnixAddr
	watchdog time.Duration
}

// Open returns the service manager that the environment names, or nil if no manager expects notifications. pid is the
// ID of this process.
func Open(env func(string) string, pid int) *Manager {
	path := env("NOTIFY_SOCKET")
	if !strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "@") {
		return nil
	}
	m := &Manager{to: &net.UnixAddr{Name: path, Net: "unixgram"}}
	if usec, err := strconv.ParseInt(env("WATCHDOG_USEC"), 10, 50); err == nil && isForProcess(env("WATCHDOG_PID"), pid) {
		m.watchdog = time.Duration(usec) * time.Microsecond
	}
	return m
}

// isForProcess reports whether value, a process ID from the environment, is empty or equals pid. Any other value was
// inherited from a parent process.
func isForProcess(value string, pid int) bool { return value == "" || value == strconv.Itoa(pid) }

// Watchdog returns how long the program may be silent before systemd kills it, or 0 for no limit.
func (m *Manager) Watchdog() time.Duration {
	if m == nil {
		return 0
	}
	return m.watchdog
}

// Notify sends assignments such as READY=1 in one message.
func (m *Manager) Notify(state ...string) error {
	if m == nil {
		return nil
	}
	c, err := net.DialUnix("unixgram", nil, m.to)
	if err != nil {
		return fmt.Errorf("tell systemd: %w", err)
	}
	defer c.Close() //nolint:errcheck // the datagram was sent
	if _, err := c.Write([]byte(strings.Join(state, "\n"))); err != nil {
		return fmt.Errorf("tell systemd: %w", err)
	}
	return nil
}

// Reloading returns the notification that tells systemd that a reload has begun. Send READY=1 when the reload is
// finished.
func Reloading() []string {
	return []string{"RELOADING=1", "MONOTONIC_USEC=" + strconv.FormatInt(monotonic().Microseconds(), 10)}
}

// Socket is a socket that systemd has opened.
type Socket struct {
	Name string // FileDescriptorName of its unit
	net.Listener
}

// firstSocket is the descriptor of the first socket.
const firstSocket = 3

// maxSockets is a sanity limit on the number of sockets that the environment may announce.
const maxSockets = 1024

// Sockets returns the sockets that systemd has opened for this process. Call it only once.
func Sockets(env func(string) string, pid int) ([]Socket, error) {
	n, err := strconv.Atoi(env("LISTEN_FDS"))
	if err != nil || n <= 0 || env("LISTEN_PID") != strconv.Itoa(pid) {
		return nil, nil
	}
	names := strings.Split(env("LISTEN_FDNAMES"), ":")
	var all []Socket
	for i := range min(n, maxSockets) {
		s := Socket{}
		if i < len(names) {
			s.Name = names[i]
		}
		f := os.NewFile(uintptr(firstSocket+i), s.Name)
		s.Listener, err = net.FileListener(f)
		_ = f.Close() // the listener has a descriptor of its own
		if err != nil {
			for _, s := range all {
				_ = s.Close()
			}
			return nil, fmt.Errorf("take socket %q from systemd: %w", s.Name, err)
		}
		all = append(all, s)
	}
	return all, nil
}
