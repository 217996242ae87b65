package cause

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/packet"
)

// Words returns the description of c for the web page, the commands and the alerts. Logs and packets use the reason
// code instead.
func (c Cause) Words() Words {
	if words, ok := handshakeWords(c); ok {
		return words
	}
	switch c.Kind {
	case BadLogin:
		return Words{Seen: "wrong user name or password"}
	case WillDenied:
		return Words{Seen: "last will topic not allowed"}
	case IdentifierInUse:
		return Words{"client ID in use by " + c.Rival.describe(), "two devices use the same client ID"}
	case CutPublish:
		return Words{c.Text, "the client exits or sleeps before the message is fully sent, or its network failed"}
	case Closed:
		return Words{c.Text, "the client exited or restarted, or a router or proxy closed the connection"}
	case KeepAlive:
		return Words{
			Seen:    "no data received within the keep-alive interval",
			Usually: "the client lost power or network, is blocked or never pings, or sleeps without a DISCONNECT",
		}
	case Stalled:
		return Words{
			Seen:    "packet still incomplete after the keep-alive interval",
			Usually: "the client sends more or fewer bytes than the packet length specifies, or its network failed",
		}
	case NoPing:
		return Words{
			Seen:    "no data received within the keep-alive interval, although the client's host was still receiving",
			Usually: "the client library sends no PINGREQ while receiving messages, or the client is blocked",
		}
	case TakenOver:
		return c.takeoverWords()
	case Goodbye:
		return Words{Seen: "the client disconnected with reason " + c.Code.String()}
	case ThrownOut:
		if c.StrayByte {
			return Words{c.codeAndText(), "the previous packet had the wrong length, as when a client counts characters instead of bytes"}
		}
		return Words{Seen: c.codeAndText()}
	}
	return Words{Seen: cmp.Or(c.Text, c.Code.String())}
}

func (c Cause) takeoverWords() Words {
	const replaced = "replaced by another connection with the same client ID"
	if c.Rival.Address == "" {
		return Words{
			Seen:    replaced,
			Usually: "the client reconnected after a restart or network failure, or two clients use the same client ID",
		}
	}
	return Words{replaced + ", from " + Host(c.Rival.Address), "two devices use the same client ID"}
}

// codeAndText returns "code: text". It leaves out a code that is unspecific, or a text that only repeats the code.
func (c Cause) codeAndText() string {
	switch name := c.Code.String(); {
	case c.Code == packet.UnspecifiedError:
		return cmp.Or(c.Text, name)
	case strings.HasPrefix(strings.ToLower(name), c.Text):
		return name
	default:
		return fmt.Sprintf("%s: %s", name, c.Text)
	}
}

func (p Peer) describe() string {
	text := "another user"
	if p.User != "" {
		text = "user " + strconv.Quote(p.User)
	}
	if p.Address != "" {
		text += " at " + Host(p.Address)
	}
	return text
}

// Guess returns w.Usually with the prefix "usual cause: ", or "" if w.Usually is empty.
func (w Words) Guess() string {
	if w.Usually == "" {
		return ""
	}
	return "usual cause: " + w.Usually
}

// Host returns an address without its port, which changes with each connection.
func Host(address string) string {
	if parsed, err := netip.ParseAddrPort(address); err == nil {
		return parsed.Addr().String()
	}
	return address
}

// String returns w.Seen, followed by the usual cause in parentheses if there is one.
func (w Words) String() string {
	if w.Usually == "" {
		return w.Seen
	}
	return w.Seen + " (" + w.Guess() + ")"
}
