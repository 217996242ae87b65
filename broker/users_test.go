package broker

import (
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// generations is a UserKeeper that accepts everybody, and replaces all users at once.
type generations struct{ now atomic.Int32 }

func (g *generations) id() string                                 { return strconv.Itoa(int(g.now.Load())) }
func (g *generations) Auth(_ *AuthRequest, done func(AuthAnswer)) { done(AuthAnswer{Proof: g.id()}) }
func (g *generations) UserID(c *Client) string                    { id, _ := c.Proof.(string); return id }

func (g *generations) UserState(_, id string) UserState {
	if id != g.id() {
		return UserDeleted
	}
	return UserExists
}

// TestANewUserIsFasterThanTheSearch checks that nothing is inherited before RevalidateClients has been called.
func TestANewUserIsFasterThanTheSearch(t *testing.T) {
	t.Parallel()
	g := new(generations)
	r := start(t, Options{SysInterval: -1, Authenticator: g})
	watcher := r.client("watcher")
	watcher.subscribe("will", 0)
	ada := packet.Connect{ClientID: "phone", HasUsername: true, Username: "ada", SessionExpiry: 3600}
	withWill := ada
	withWill.Will = &packet.Will{Message: packet.Message{Topic: "will"}}
	r.connect(withWill)

	g.now.Add(1)
	if _, a := r.connect(ada); a.SessionPresent {
		t.Error("the new user has the session of the deleted one")
	}
	watcher.quiet()
	if _, a := r.connect(ada); !a.SessionPresent {
		t.Error("the new user has lost its own session")
	}
}

// TestAUserIsDeletedWhileTheDiskIsFull also checks that the session does not return after a restart.
func TestAUserIsDeletedWhileTheDiskIsFull(t *testing.T) {
	t.Parallel()
	g := new(generations)
	o := Options{Authenticator: g}
	r, fs := startSmallDisk(t, o)
	ada := packet.Connect{ClientID: "phone", HasUsername: true, Username: "ada", SessionExpiry: 3600}
	p, _ := r.connect(ada)
	p.subscribe("a", 1)
	p.send(&packet.Disconnect{})
	p.closed()
	r.client("p").publishAcked(message("a", "private", 1, 1))
	fs.SetFree(1 << 20)
	r.waitForStore("full")

	g.now.Add(1)
	r.RevalidateClients()
	wait.Until(t, "the session has ended", func() bool { _, ok := r.Session("phone"); return !ok })
	r.Close()
	g.now.Add(-1) // the broker must not depend on a second search
	fs.SetFree(32 << 20)
	o.DataDir = "data"
	o.dataFS = fs
	o.SysInterval = -1
	if _, a := start(t, o).connect(ada); a.SessionPresent {
		t.Error("the session has returned")
	}
}
