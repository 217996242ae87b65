package neighbours

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// Settings of a webhook.
const (
	oneURL        = "http: {url: URL}"
	urlPerDevice  = "http: {url: 'URL/{topic}'}"
	urlPerElement = "each: payload, http: {url: 'URL/t/{item}'}"
)

// hook is a webhook sink whose server answers as a test says.
type hook struct {
	*world
	node  inprocess.Node
	set   *forward.Set
	began time.Time
	sent  []string

	latency atomic.Int64 // the time.Duration that each answer takes

	// Guarded by world.mu.
	accepted []string
	requests int
}

// status returns the answer to a request for a device.
type status func(h *hook, device, body string) int

func withHook(t *testing.T, keys string, answer status, test func(*hook)) {
	inWorld(t, Neighbour{}, func(w *world) {
		h := &hook{world: w, node: w.newBroker(broker.Options{}), began: time.Now()}
		url := w.serveHandler(func(out http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			time.Sleep(time.Duration(h.latency.Load()))
			w.mu.Lock()
			defer w.mu.Unlock()
			h.requests++
			code := answer(h, strings.TrimPrefix(r.URL.Path, "/t/"), string(body))
			if code == http.StatusOK {
				h.accepted = append(h.accepted, string(body))
			}
			out.WriteHeader(code)
		})
		h.set = startForwards(w.t, h.node.Broker, w.sinkSpec(keys, url))
		test(h)
	})
}

func failsIf(condition bool, code int) int {
	if condition {
		return code
	}
	return http.StatusOK
}

func (h *hook) between(from, to time.Duration) bool {
	age := time.Since(h.began)
	return age >= from && age < to
}

func (h *hook) publish(device, payload string) {
	h.sent = append(h.sent, payload)
	must(h.t, h.node.Publish(h.t.Context(), packet.Message{Topic: "t/" + device, QoS: 1, Payload: []byte(payload)}))
}

// stream publishes one message a second for each device. A payload begins with the name of its device.
func (h *hook) stream(seconds int, devices ...string) {
	for range seconds {
		for _, d := range devices {
			h.publish(d, fmt.Sprint(d, len(h.sent)))
		}
		time.Sleep(time.Second)
	}
}

// expectInOrder checks that the server has accepted each message that begins with the prefix, once and in order.
func (h *hook) expectInOrder(prefix string) {
	h.t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	isOther := func(s string) bool { return !strings.HasPrefix(s, prefix) }
	got := slices.DeleteFunc(slices.Clone(h.accepted), isOther)
	want := slices.DeleteFunc(slices.Clone(h.sent), isOther)
	if !slices.Equal(got, want) {
		h.t.Errorf("got %d messages %v, want %d in order; %d are set aside", len(got), got, len(want), h.set.Statuses()[0].Rejected)
	}
}

// expectAllDelivered checks that the server has accepted each message, in any order. A message may come again only if
// it has overtaken an older one of its device.
func (h *hook) expectAllDelivered() {
	h.t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	var firsts []string
	previous := map[byte]string{} // by device
	for _, body := range h.accepted {
		followsOlder := slices.Index(h.sent, previous[body[0]]) < slices.Index(h.sent, body)
		if isRepeat := slices.Contains(firsts, body) && followsOlder; !isRepeat {
			firsts = append(firsts, body)
		}
		previous[body[0]] = body
	}
	if !slices.Equal(slices.Sorted(slices.Values(firsts)), slices.Sorted(slices.Values(h.sent))) {
		h.t.Errorf("got %v, want %v; %d are rejected", h.accepted, h.sent, h.set.Statuses()[0].Rejected)
	}
}

func TestOneBackendRestartsTwice(t *testing.T) {
	for _, code := range []int{403, 429, 500, 502, 503} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			withHook(t, urlPerDevice, func(h *hook, device, _ string) int {
				isDown := h.between(5*time.Second, 63*time.Second) || h.between(100*time.Second, 110*time.Second)
				return failsIf(device == "b" && isDown, code)
			}, func(h *hook) {
				h.stream(180, "a", "b")
				h.expectInOrder("")
			})
		})
	}
}

func TestOneURLKeepsFailing(t *testing.T) {
	for code, seconds := range map[int]int{404: 5, 429: 65, 500: 65, 503: 65} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			withHook(t, urlPerDevice, func(_ *hook, device, _ string) int { return failsIf(device == "b", code) }, func(h *hook) {
				h.stream(seconds, "b", "b", "a")
				h.expectInOrder("a")
				h.stream(200, "b", "b", "a") // the others wait only once
				h.expectInOrder("a")
				if s := h.set.Statuses()[0]; s.Rejected < 390 {
					h.t.Errorf("got %+v, want the messages of the failing URL set aside", s)
				}
			})
		})
	}
}

func TestStrayErrorsBesideABadDevice(t *testing.T) {
	good := 0
	withHook(t, oneURL, func(_ *hook, _, body string) int {
		if body[0] == 'a' {
			good++
		}
		return failsIf(body[0] == 'b' || good%25 == 0, http.StatusInternalServerError)
	}, func(h *hook) {
		for range 60 {
			h.publish("b", "bad")
			h.stream(10, "a", "a")
		}
		if s := h.set.Statuses()[0]; s.Backlog > 5 || s.Rejected > 60 {
			h.t.Errorf("got %+v, want that the sink keeps up, and sets only the bad messages aside", s)
		}
	})
}

func TestBackendRestartsBesideAnExhaustedURL(t *testing.T) {
	withHook(t, urlPerDevice, func(h *hook, device, _ string) int {
		if device == "c" {
			return http.StatusTooManyRequests
		}
		return failsIf(device == "b" && h.between(100*time.Second, 110*time.Second), http.StatusBadGateway)
	}, func(h *hook) {
		h.stream(150, "c", "a", "b")
		h.expectInOrder("a")
		h.expectInOrder("b")
	})
}

// TestOneRequestInNinetySeconds has a slow server, so that a permit can arrive between two requests of a round.
func TestOneRequestInNinetySeconds(t *testing.T) {
	for name, x := range map[string]struct {
		keys     string
		devices  []string
		requests int
		runs     int // the pauses are random
	}{
		"one URL":     {oneURL, []string{"a", "b"}, 250, 1},
		"one device":  {urlPerDevice, []string{"a", "a"}, 250, 1},
		"two devices": {urlPerDevice, []string{"a", "b"}, 300, 1},
		"ten devices": {urlPerDevice, strings.Split("abcdefghij", ""), 300, 10},
	} {
		for range x.runs {
			t.Run(name, func(t *testing.T) {
				var last time.Time
				withHook(t, x.keys, func(*hook, string, string) int {
					if time.Since(last) < 90*time.Second {
						return http.StatusTooManyRequests
					}
					last = time.Now()
					return http.StatusOK
				}, func(h *hook) {
					h.latency.Store(int64(time.Second))
					h.stream(10/len(x.devices), x.devices...)
					time.Sleep(20 * time.Minute)
					h.expectAllDelivered()
					if x.keys == oneURL || x.devices[0] == x.devices[1] { // a test message for another URL may overtake
						h.expectInOrder("")
					}
					if h.requests > x.requests {
						h.t.Errorf("got %d requests, want at most %d", h.requests, x.requests)
					}
				})
			})
		}
	}
}

// TestPermitArrivesDuringARound has a rate limit that lets one request through after the minute's wait. Whichever
// request that is, it does not show that the other messages are at fault.
func TestPermitArrivesDuringARound(t *testing.T) {
	for permitted := 1; permitted <= 8; permitted++ {
		t.Run(fmt.Sprint("request ", permitted), func(t *testing.T) {
			late := 0
			withHook(t, urlPerDevice, func(h *hook, _, _ string) int {
				if !h.between(0, time.Minute) {
					late++
				}
				return failsIf(late != permitted && h.between(0, 4*time.Minute), http.StatusTooManyRequests)
			}, func(h *hook) {
				h.stream(1, "a", "b", "c", "d", "e", "f")
				time.Sleep(6 * time.Minute)
				h.expectAllDelivered()
			})
		})
	}
}

func TestSeveralMessagesInARowGet503(t *testing.T) {
	withHook(t, oneURL, func(_ *hook, _, body string) int {
		return failsIf(strings.HasPrefix(body, "bad"), http.StatusServiceUnavailable)
	}, func(h *hook) {
		h.stream(10, "a")
		h.stream(1, strings.Fields("bad1 bad2 bad3 bad4 bad5 bad6 bad7 bad8")...)
		h.stream(100, "a")
		if s := h.set.Statuses()[0]; s.Rejected != 8 {
			h.t.Errorf("got %+v, want the 8 bad messages in the dead-letter queue", s)
		}
		h.expectInOrder("a")
	})
}

// TestShortMaxAgeSparesOtherDevices has messages that would not survive the minute's wait.
func TestShortMaxAgeSparesOtherDevices(t *testing.T) {
	withHook(t, "max_age: 30s, "+urlPerDevice, func(_ *hook, device, _ string) int {
		return failsIf(device == "b", http.StatusInternalServerError)
	}, func(h *hook) {
		h.stream(120, "b", "a")
		time.Sleep(time.Minute)
		h.expectInOrder("a")
	})
}

// TestOutageExpires has an outage that no successful retry ends, because its message moves to the dead-letter queue. A
// later outage with the same status must get its own wait.
func TestOutageExpires(t *testing.T) {
	withHook(t, urlPerDevice, func(h *hook, device, _ string) int {
		isRestarting := device == "b" && h.between(10*time.Minute, 10*time.Minute+30*time.Second)
		return failsIf(device == "c" || isRestarting, http.StatusBadGateway)
	}, func(h *hook) {
		h.publish("c", "c")
		h.stream(12*60, "a", "b")
		h.expectInOrder("b")
	})
}

func TestRateLimitThatAnswers403(t *testing.T) {
	inWorld(t, Neighbour{Limit: http.StatusForbidden}, sinkWith(oneURL))
}

// TestRateLimitIsNotTestedOnItsURL has a server that would accept each later message.
func TestRateLimitIsNotTestedOnItsURL(t *testing.T) {
	for name, keys := range map[string]string{"one URL": oneURL, "one device": urlPerDevice} {
		t.Run(name, func(t *testing.T) {
			withHook(t, keys, func(h *hook, _, body string) int {
				return failsIf(body == "a0" && h.between(0, 10*time.Minute), http.StatusTooManyRequests)
			}, func(h *hook) {
				h.stream(20, "a")
				time.Sleep(11 * time.Minute)
				h.expectInOrder("")
			})
		})
	}
}

func TestBadMessageInABatchCostsOneMinute(t *testing.T) {
	withHook(t, "http: {url: URL, batch: true}", func(h *hook, _, body string) int {
		return failsIf(strings.Contains(body, "bad"), http.StatusInternalServerError)
	}, func(h *hook) {
		for range 63 {
			h.publish("a", "1")
		}
		h.publish("b", "bad")
		h.stream(75, "a")
		if s := h.set.Statuses()[0]; s.Rejected != 1 || s.Backlog > 1 {
			h.t.Errorf("got %+v, want one message set aside and the others delivered", s)
		}
	})
}

func TestElementsWaitInOrder(t *testing.T) {
	for _, code := range []int{429, 502} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			var devices []string
			withHook(t, urlPerElement, func(h *hook, device, _ string) int {
				if device == "c" || (device == "a" && h.between(0, 30*time.Second)) {
					return code
				}
				devices = append(devices, device)
				return http.StatusOK
			}, func(h *hook) {
				h.publish("list", `["a", "b"]`)
				h.publish("list", `["c", "d"]`)
				time.Sleep(5 * time.Minute)
				h.mu.Lock()
				defer h.mu.Unlock()
				if want := []string{"a", "b", "d"}; !slices.Equal(devices, want) {
					h.t.Errorf("got %v, want %v", devices, want)
				}
			})
		})
	}
}
