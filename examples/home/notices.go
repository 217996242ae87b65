package main

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"sync"

	"github.com/myelin-mqtt/myelin/client"
)

// notice is a notification from the monitor.
type notice struct {
	To      string `json:"-"`
	State   string `json:"state"` // such as firing or resolved
	Probe   string `json:"probe"`
	Summary string `json:"summary"`
}

// notices collects the monitor's notifications for two recipients. The family is notified over MQTT, and the heating
// service over HTTP.
type notices struct {
	url string // of the heating service

	mu     sync.Mutex
	last   []notice // for each recipient and probe
	notify func(notice)
}

// openService starts the heating service's web server, which runs until ctx is done.
func openService(ctx context.Context, notify func(notice)) (*notices, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	x := &notices{url: "http://" + l.Addr().String(), notify: notify}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Messages []notice }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		for _, n := range body.Messages {
			x.add("heating service", n)
		}
	})}
	go s.Serve(l)
	context.AfterFunc(ctx, func() { _ = s.Close() })
	return x, nil
}

// follow subscribes to the alerts meant for the family, and records them until c is closed.
func (x *notices) follow(ctx context.Context, c *client.Client) error {
	firing := map[string]bool{} // by probe
	_, err := c.Subscribe(ctx, func(m *client.Received) {
		var n notice
		if json.Unmarshal(m.Payload, &n) != nil {
			return
		}
		over := n.State == "resolved"
		if !over || firing[n.Probe] { // a resolved alert is retained; skip it unless it was seen firing
			x.add("family", n)
		}
		firing[n.Probe] = !over
	}, client.Filter("alerts/+/+", 1))
	return err
}

func (x *notices) add(to string, n notice) {
	n.To = to
	x.notify(n)
	if n.State == "reminder" || n.State == "changed" || n.State == "standing" {
		n.State = "firing" // the alert is still firing
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.last = slices.DeleteFunc(x.last, func(old notice) bool { return old.To == to && old.Probe == n.Probe })
	x.last = append(x.last, n)
}

// about looks at each probe's latest notice to the given recipient. It returns the sorted names of the probes whose
// notice reports the given state.
func (x *notices) about(to, state string) (probes []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, n := range x.last {
		if n.To == to && n.State == state {
			probes = append(probes, n.Probe)
		}
	}
	slices.Sort(probes)
	return probes
}
