package broker

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// forgetfulService is an Authorizer that answers late about the client "device", and remembers only its last answer.
type forgetfulService struct {
	down, denies atomic.Bool
	requests     atomic.Int32
	epoch        atomic.Uint32
	delay        atomic.Int64 // beyond a millisecond

	mu    sync.Mutex
	topic string
	ready time.Time
}

func (f *forgetfulService) Epoch() uint32 { return f.epoch.Load() }

func (f *forgetfulService) Access(q *AccessRequest, done func()) Decision {
	switch {
	case q.Client.ID != "device":
		return Allow
	case f.denies.Load():
		return Deny
	case q.Recheck:
		return Allow
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.topic != q.Topic {
		f.requests.Add(1)
		f.topic = q.Topic
		f.ready = time.Now().Add(time.Millisecond + time.Duration(f.delay.Load()))
	}
	if wait := time.Until(f.ready); wait > 0 {
		time.AfterFunc(wait, done)
		return Later
	}
	f.topic = ""
	if f.down.Load() {
		q.Rule = "status 503"
		return Unavailable
	}
	return Allow
}

func eachSiteWithService(t *testing.T, f func(*testing.T, *site, *forgetfulService)) {
	eachSite(t, []int{1, 3}, func(t *testing.T, x *site) {
		service := new(forgetfulService)
		x.o.Authorizer = service
		x.start()
		f(t, x, service)
	})
}

func TestEachFilterIsAskedAboutOnce(t *testing.T) {
	eachSiteWithService(t, func(t *testing.T, x *site, service *forgetfulService) {
		subscribe := &packet.Subscribe{ID: 1}
		for i := range 100 {
			subscribe.Filters = append(subscribe.Filters, packet.Subscription{Filter: fmt.Sprint(i)})
		}
		device := x.connect(0, durable("device"))
		device.send(subscribe)
		expect[*packet.Suback](device)
		x.drop(device)
		x.connect(1, durable("device"))
		if n := service.requests.Load(); n != 200 {
			t.Errorf("%d requests for a SUBSCRIBE and a resumption, want 200", n)
		}
	})
}

func TestUnavailableIsNoAnswer(t *testing.T) {
	eachSiteWithService(t, func(t *testing.T, x *site, service *forgetfulService) {
		service.down.Store(true)
		subscribe := &packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "t"}}}
		for _, p := range []packet.Packet{message("t", "x", 1, 1), subscribe} {
			device := x.connect(0, durable("device"))
			device.send(p)
			if d := expect[*packet.Disconnect](device); d.Code != packet.ServerBusy || d.ReasonString != textUnavailable {
				t.Errorf("%v: got %v, want ServerBusy without the cause", p, d)
			}
			x.drop(device)
		}
		x.nodes[0].logs.await(t, "status 503")
		if s := x.nodes[0].Stats(); s.Dropped["refused"] != 1 || s.DeniedPublishes+s.DeniedSubscriptions != 0 {
			t.Errorf("dropped %v, want one refusal and no denial", s.Dropped)
		}
	})
}

func TestRefusedResumptionKeepsQueueAndWill(t *testing.T) {
	eachSiteWithService(t, func(t *testing.T, x *site, service *forgetfulService) {
		watcher := x.reader("watcher", "will", 0)
		connect := packet.Connect{Version: packet.V5, ClientID: "device", SessionExpiry: 3600}
		withWill := connect
		withWill.Will = &packet.Will{Message: packet.Message{Topic: "will", Payload: []byte("gone"), QoS: 1}, Delay: 30}
		device := x.connect(0, withWill)
		device.subscribe("command", 1)
		x.drop(device)
		watcher.publish(packet.Message{Topic: "command", Payload: []byte("open")})
		service.down.Store(true)
		service.epoch.Add(1)
		for range 2 { // while the will waits, and afterwards
			device = &peer{t: t, c: x.listeners[0].dial(), v: packet.V5}
			device.send(&connect)
			if a := expect[*packet.Connack](device); a.Code != packet.ServerUnavailable {
				t.Fatalf("got %v, want ServerUnavailable", a)
			}
			x.drop(device)
			time.Sleep(time.Minute)
		}
		watcher.expectPayloads("gone")
		service.down.Store(false)
		x.connect(1, connect).expectPayloads("open")
	})
}

func TestSuspendedSubscriptionWaitsForTheService(t *testing.T) {
	eachSiteWithService(t, func(t *testing.T, x *site, service *forgetfulService) {
		device := x.reader("device", "command", 3600)
		sender := x.connect(0, packet.Connect{ClientID: "sender"})
		service.down.Store(true)
		for _, denies := range []bool{true, false} {
			service.denies.Store(denies)
			service.epoch.Add(1)
			for _, n := range x.nodes {
				n.Reauthorize()
			}
			x.settle()
		}
		sender.publish(packet.Message{Topic: "command", Payload: []byte("early")})
		service.down.Store(false)
		time.Sleep(2 * reauthorizePause)
		sender.publish(packet.Message{Topic: "command", Payload: []byte("late")})
		device.expectPayloads("late")
	})
}

func TestLastDecisionOnAWillOutlastsAFailure(t *testing.T) {
	eachSite(t, []int{1}, func(t *testing.T, x *site) {
		var decision atomic.Int32
		x.o.Authorizer = accessFunc(func(q *AccessRequest, _ func()) Decision {
			if q.Recheck && q.Action == Publish {
				return Decision(decision.Load())
			}
			return Allow
		})
		x.start()
		watcher := x.reader("watcher", "will", 0)
		for _, atReload := range []Decision{Deny, Unavailable} {
			will := &packet.Will{Message: packet.Message{Topic: "will", Payload: fmt.Append(nil, atReload), QoS: 1}}
			device := x.connect(0, packet.Connect{ClientID: "device", Will: will})
			decision.Store(int32(atReload))
			x.nodes[0].Reauthorize()
			x.settle()
			decision.Store(int32(Unavailable))
			x.drop(device)
		}
		watcher.expectPayloads(fmt.Sprint(Unavailable))
	})
}

func TestEachAnswerRestartsTheConnectTimeout(t *testing.T) {
	eachSiteWithService(t, func(t *testing.T, x *site, service *forgetfulService) {
		device := x.connect(0, durable("device"))
		for i := range 15 {
			device.subscribe(fmt.Sprint(i), 1)
		}
		x.drop(device)
		x.connect(0, packet.Connect{ClientID: "sender"}).publish(packet.Message{Topic: "7", Payload: []byte("waiting")})
		service.delay.Store(int64(time.Second))
		impatient := &peer{t: t, c: x.listeners[0].dial(), v: packet.V5}
		impatient.send(&packet.Connect{Version: packet.V5, ClientID: "device", SessionExpiry: 3600})
		defer x.drop(impatient)
		time.Sleep(1500 * time.Millisecond)
		x.connect(0, durable("device")).expectPayloads("waiting")
	})
}
