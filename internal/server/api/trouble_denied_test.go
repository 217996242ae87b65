package api

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

type deniesEverything struct{}

func (deniesEverything) Access(*broker.AccessRequest, func()) broker.Decision { return broker.Deny }
func (deniesEverything) Epoch() uint32                                        { return 0 }

func TestOnlyAnAdminSeesADeniedFilter(t *testing.T) {
	t.Parallel()
	const filter = "script" // a part of the word subscription
	b, url := inprocess.Start(t, broker.Options{Authorizer: deniesEverything{}}, broker.Listener{URL: "tcp://127.0.0.1:0"})
	c, err := mqtt.Dial(t.Context(), url, mqtt.Options{ClientID: "lamp"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Subscribe(t.Context(), func(*mqtt.Received) {}, mqtt.Filter(filter, 1)); err == nil {
		t.Fatal("the subscription is not refused")
	}
	s := &Server{o: Options{Broker: b}}
	for role, isAdmin := range map[Role]bool{Read: false, Admin: true} {
		// The finding outlasts any period, because the connection does.
		all := describeFindings(s.Findings(OwnRequest(t.Context(), Sender{Role: role}), "", 0).All)
		if len(all) != 1 {
			t.Fatalf("got %+v, want the lamp", all)
		}
		row := all[0].InWords().(Trouble)
		inRow := strings.Contains(strings.ReplaceAll(row.Reason+row.Text, "subscription", ""), filter)
		if inJSON := all[0].Text == filter; inJSON != isAdmin || inRow != isAdmin {
			t.Errorf("admin: %v; got %+v, and the row %+v", isAdmin, all[0], row)
		}
	}
}
