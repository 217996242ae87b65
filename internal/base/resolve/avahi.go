package resolve

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"unicode"
)

// A firewall such as ufw lets mDNS reach Avahi on port 5353, but drops the answer to a one-shot query, which comes to
// another port. So Avahi is asked too, through the socket that the C library uses.

// avahi is the path of an Avahi daemon's socket.
type avahi string

const avahiSocket avahi = "/run/avahi-daemon/socket"

const maxAvahiAnswer = 1024

// query implements queryFunc. Avahi answers "+ INTERFACE PROTOCOL NAME ADDRESS", or an error that starts with "-".
func (a avahi) query(ctx context.Context, name string) (netip.Addr, error) {
	if strings.ContainsFunc(name, func(c rune) bool { return c == ' ' || unicode.IsControl(c) }) { // it would end the name
		return netip.Addr{}, ErrNoAnswer
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", string(a))
	if err != nil {
		return netip.Addr{}, err
	}
	defer conn.Close()                                          //nolint:errcheck // the result is known by then
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // the read reports it
	defer stop()
	if _, err := fmt.Fprintf(conn, "RESOLVE-HOSTNAME-IPV4 %s\n", name); err != nil {
		return netip.Addr{}, err
	}
	line, err := bufio.NewReader(io.LimitReader(conn, maxAvahiAnswer)).ReadString('\n')
	if err != nil {
		return netip.Addr{}, err
	}
	words := strings.Fields(line)
	if len(words) != 5 || words[0] != "+" {
		return netip.Addr{}, ErrNoAnswer
	}
	return netip.ParseAddr(words[4])
}
