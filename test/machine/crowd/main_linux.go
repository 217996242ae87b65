//go:build machine

// Command crowd holds many connections to the broker on 127.0.0.1:1883, each with a subscription of its own. It sends a
// message to a sample of them, prints "delivered", and then waits to be killed. It uses bare sockets, because a million
// clients would not fit into the guest.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"math"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/myelin-mqtt/myelin/packet"
)

const (
	batch    = 250 // connections that are opened at a time
	sample   = 1000
	attempts = 100
	// The ports lie between those of the broker and those that the kernel assigns.
	firstPort       = 10_000
	portsPerAddress = 20_000

	welcome = "\x20\x02\x00\x00\x90\x03\x00\x01\x00" // CONNACK and SUBACK
)

type crowd struct {
	sockets []int // by client
	opened  int   // including the connections that were refused
}

func main() {
	size := flag.Int("connections", 1_000_000, "number of connections")
	flag.Parse()
	c := crowd{sockets: make([]int, *size)}
	for first := 0; first < *size; first += batch {
		if err := c.connect(first, min(first+batch, *size)); err != nil {
			log.Fatal(err)
		}
		if first%50_000 == 0 {
			log.Println("connected", first)
		}
	}
	for i := *size - 1; i >= 0; i -= max(*size/sample, 1) {
		if err := c.deliver(i); err != nil {
			log.Fatalf("deliver to client %d: %v", i, err)
		}
	}
	log.Println("attempts that were repeated:", c.opened-*size)
	fmt.Println("delivered")
	time.Sleep(math.MaxInt64)
}

func topicOf(client int) string { return fmt.Sprint("crowd/", client) }

// connect connects the clients from first up to end. A client that a busy broker refuses tries again.
func (c *crowd) connect(first, end int) error {
	var waiting []int
	for i := first; i < end; i++ {
		waiting = append(waiting, i)
	}
	var refusal error
	for range attempts {
		for _, i := range waiting {
			if err := c.open(i); err != nil {
				return fmt.Errorf("connect client %d: %w", i, err)
			}
		}
		var refused []int
		for _, i := range waiting {
			if err := expect(c.sockets[i], welcome); err != nil {
				refusal = errors.Join(err, unix.Close(c.sockets[i]))
				refused = append(refused, i)
			}
		}
		if len(refused) == 0 {
			return nil
		}
		waiting = refused
		time.Sleep(time.Second)
	}
	return fmt.Errorf("client %d is refused: %w", waiting[0], refusal)
}

// open sends the CONNECT and the SUBSCRIBE of a client on a new connection.
func (c *crowd) open(client int) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	c.sockets[client] = fd
	from := unix.SockaddrInet4{Addr: [4]byte{127, 1, byte(c.opened / portsPerAddress), 1}, Port: firstPort + c.opened%portsPerAddress}
	c.opened++
	if err := unix.Bind(fd, &from); err != nil {
		return err
	}
	if err := unix.Connect(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: 1883}); err != nil {
		return err
	}
	connect := packet.Connect{
		Version: packet.V311, ClientID: fmt.Sprint("device", client), CleanStart: true, KeepAlive: math.MaxUint16,
		Username: "crowd", HasUsername: true, Password: []byte(os.Getenv("PASSWORD")), HasPassword: true,
	}
	subscribe := packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: topicOf(client)}}}
	_, err = unix.Write(fd, subscribe.Append(connect.Append(nil, packet.V311), packet.V311))
	return err
}

// deliver sends a message from the first client to another one.
func (c *crowd) deliver(client int) error {
	topic := topicOf(client)
	const payload = "on"
	header := []byte{byte(packet.PUBLISH) << 4, byte(2 + len(topic) + len(payload)), 0, byte(len(topic))}
	publish := append(header, topic+payload...)
	if _, err := unix.Write(c.sockets[0], publish); err != nil {
		return err
	}
	return expect(c.sockets[client], string(publish))
}

// expect reads the next bytes of a socket, and compares them.
func expect(fd int, want string) error {
	got := make([]byte, len(want))
	for filled := 0; filled < len(got); {
		n, err := unix.Read(fd, got[filled:])
		if err != nil {
			return err
		}
		if n == 0 {
			return fmt.Errorf("the connection has ended after %x", got[:filled])
		}
		filled += n
	}
	if string(got) != want {
		return fmt.Errorf("got %x, want %x", got, want)
	}
	return nil
}
