package api_test

import (
	"net"
	"slices"
	"strings"
	"testing"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// TestDots has clients whose identifiers mean directories in a path.
func TestDots(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	for _, id := range []string{".", "..", "-", "a/../b", "%2E"} {
		w.ConnectWith(mqtt.Options{ClientID: id, NoReconnect: true})
		if x := apitest.Must[api.ClientDetail](w, "client", map[string]any{"client_id": id}); x.ClientID != id || !x.Connected {
			t.Errorf("got %+v, want the connected client %q", x.Client, id)
		}
		apitest.Must[api.Done](w, "disconnect", map[string]any{"client_id": id})
		apitest.Eventually(t, func() bool { i, _ := w.Broker.Session(id); return !i.Connected })
	}
}

// TestLongNames has a client whose name would fill a list.
func TestLongNames(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	id := strings.Repeat("ä", 30_000) + "x"
	w.ConnectWith(mqtt.Options{ClientID: id, NoReconnect: true})
	w.Broker.Disconnect(id, packet.AdministrativeAction)
	apitest.Eventually(t, func() bool { return len(apitest.Must[api.Page[api.End]](w, "ends", nil).Items) == 1 })
	if got := apitest.Must[api.Page[api.End]](w, "ends", nil).Items[0].ClientID; got != id[:api.MaxListed] {
		t.Errorf("the list has %d bytes: %.20s", len(got), got)
	}
	if got := api.Shorten("x" + id); got != "x"+id[:api.MaxListed-2] {
		t.Errorf("a text is cut within a character: %q", got[len(got)-4:])
	}
}

// TestTrouble checks which clients need attention, and in which order.
func TestTrouble(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	w.Connect("fine", "a")
	for range api.FewBreaks + 1 {
		w.ConnectWith(mqtt.Options{ClientID: "breaks", NoReconnect: true}).Close()
		apitest.Eventually(t, func() bool { i, _ := w.Broker.Session("breaks"); return !i.Connected })
	}
	if err := w.Connect("slow", "q").Disconnect(t.Context()); err != nil {
		t.Fatal(err)
	}
	apitest.Eventually(t, func() bool { i, _ := w.Broker.Session("slow"); return !i.Connected })
	for range 12 {
		apitest.Must[api.Done](w, "publish", map[string]any{"topic": "q", "payload": "x", "qos": 1})
	}
	all := apitest.Must[api.Page[api.Trouble]](w, "trouble", nil).Items
	if got := apitest.Must[api.Page[api.Trouble]](w, "trouble", map[string]any{"limit": -1}).Items; len(got) != len(all) {
		t.Errorf("a negative limit: got %d items, want %d", len(got), len(all))
	}
	if len(all) != 2 || all[0].ClientID != "slow" || all[0].Kind != "lost" || all[0].Count != 2 ||
		all[0].Text != "q" || all[0].Reason != "queue full" ||
		all[1].ClientID != "breaks" || all[1].Kind != "unstable" || all[1].Count != api.FewBreaks+1 {
		t.Errorf("got %+v, want slow with 2 messages lost to a full queue, and breaks with %d broken connections", all, api.FewBreaks+1)
	}
	if d := apitest.Must[api.ClientDetail](w, "client", map[string]any{"client_id": "slow"}); len(d.Trouble) != 1 || d.Queued != 10 ||
		!slices.Contains(d.Limits, api.ClientLimit{Name: "queue.max_messages", Limit: 10}) {
		t.Errorf("got %+v, want one trouble, 10 queued messages and a queue limit of 10", d)
	}
}

// TestTroubleOfDepartedPublisher has a sensor that connects for each message, with a new identifier.
func TestTroubleOfDepartedPublisher(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	for _, id := range []string{"first", "second"} {
		c, err := net.Dial("tcp", strings.TrimPrefix(w.Broker.Addresses()[0], "tcp://"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		hello := packet.Connect{Version: packet.V311, ClientID: id, CleanStart: true}
		if _, err := c.Write(append(hello.Append(nil, packet.V311), "\x30\x08\x00\x06$SYS/x\xe0\x00"...)); err != nil {
			t.Fatal(err)
		}
		apitest.Eventually(t, func() bool { return len(w.Broker.RecentLosses(id)) > 0 })
		apitest.Eventually(t, func() bool { _, ok := w.Broker.Session(id); return !ok })
	}
	all := apitest.Must[api.Page[api.Trouble]](w, "trouble", nil).Items
	if len(all) != 1 || all[0].Kind != "rejected" || all[0].Count != 2 || all[0].Address == "" {
		t.Errorf("got %+v, want one publisher with its address and 2 rejected messages", all)
	}
}

func TestTroubleOfRefusedSubscriber(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	c, err := net.Dial("tcp", strings.TrimPrefix(w.Broker.Addresses()[0], "tcp://"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	filter := strings.Repeat("deep/", 1000) + "cmd"
	hello := packet.Connect{Version: packet.V5, ClientID: "lamp", CleanStart: true}
	subscribe := packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "fine"}, {Filter: filter}}}
	if _, err := c.Write(subscribe.Append(hello.Append(nil, packet.V5), packet.V5)); err != nil {
		t.Fatal(err)
	}
	apitest.Eventually(t, func() bool { return len(w.Broker.RefusedSubscriptions("lamp")) > 0 })
	all := apitest.Must[api.Page[api.Trouble]](w, "trouble", nil).Items
	if len(all) != 1 || all[0].Kind != "rejected" || all[0].Count != 1 || !strings.HasPrefix(all[0].Text, "deep/") {
		t.Errorf("got %+v, want the lamp with its refused filter", all)
	}
	c.Close()
	w.Connect("lamp") // and does not ask for that filter again
	apitest.Eventually(t, func() bool { return len(apitest.Must[api.Page[api.Trouble]](w, "trouble", nil).Items) == 0 })
}

// TestTroubleWithoutIdentifier checks that different faults at one address are counted apart.
func TestTroubleWithoutIdentifier(t *testing.T) {
	t.Parallel()
	w := apitest.New(t)
	for i, first := range []string{"\xc0\x00", "\xc0\x00", "\x10\x02\x00\x00"} {
		c, err := net.Dial("tcp", strings.TrimPrefix(w.Broker.Addresses()[0], "tcp://"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Write([]byte(first)); err != nil {
			t.Fatal(err)
		}
		apitest.Eventually(t, func() bool { return len(apitest.Must[api.Page[api.End]](w, "ends", nil).Items) == i+1 })
	}
	if all := apitest.Must[api.Page[api.Trouble]](w, "trouble", nil).Items; len(all) != 2 || all[0].Count != 1 || all[1].Count != 2 {
		t.Errorf("got %+v, want two entries with the counts 1 and 2", all)
	}
}
