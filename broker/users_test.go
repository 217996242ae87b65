package broker

import (
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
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
