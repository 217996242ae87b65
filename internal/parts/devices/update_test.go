package devices

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

func TestADeviceIsNewerThanItsRoster(t *testing.T) {
	w := apitest.New(t)
	r := fleet(smallRoster)
	a := new(API)
	back := &r.all[0]
	gone := &r.all[1]
	back.source = fromClient
	gone.Connected = true
	w.Connect(back.ID)
	if got := a.update(w.Broker, r, back); got.state != judge.Online || got.cause != "" || back.state != judge.Offline {
		t.Errorf("a device that has connected is %+v", got)
	}
	if got := a.update(w.Broker, r, gone); got.state != judge.Offline || got.Connected {
		t.Errorf("a device that has left is %+v", got)
	}
}
