package judge

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

func TestNewIdentifierForEachConnection(t *testing.T) {
	for name, change := range map[string]func(*recent.Ending, *Holder){
		"":                      func(*recent.Ending, *Holder) {},
		"several users":         func(x *recent.Ending, _ *Holder) { x.Username = x.ClientID },
		"several hosts":         func(x *recent.Ending, _ *Holder) { x.Address = "192.0.2." + x.ClientID + ":1" },
		"side by side":          func(x *recent.Ending, _ *Holder) { x.Awake = 400 * time.Second },
		"one outage":            func(x *recent.Ending, _ *Holder) { x.At = ago(0) },
		"it sleeps":             func(x *recent.Ending, _ *Holder) { x.Messages = 1 },
		"each was there before": func(x *recent.Ending, _ *Holder) { x.Rested = time.Second },
		"each has come back":    func(_ *recent.Ending, h *Holder) { h.Admitted = ago(-1) },
	} {
		var endings recent.Endings
		var holder Holder
		for i := range 4 {
			end := ending(cause.KeepAlive, 300*i, "192.0.2.1:1")
			end.ClientID = strconv.Itoa(i)
			end.Began = ago(300*i + 30)
			change(&end, &holder)
			endings.All = append(endings.All, end)
		}
		got := seen(endings, holder)
		if (name == "" && !strings.HasPrefix(got, "4 connections from 192.0.2.1")) || (name != "" && got != "") {
			t.Errorf("%q: got %q", name, got)
		}
	}
}
