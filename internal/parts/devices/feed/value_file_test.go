package feed

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

// savingFeed runs a feed in virtual time. Its history is empty, as if all messages had expired.
type savingFeed struct {
	*Feed
	t      *testing.T
	broker *broker.Broker
	dir    string
	except []string
	free   int64
	stop   func()
}

const doorDeclaration = `homeassistant/binary_sensor/door/config {"name":"Door","stat_t":"rf","pl_on":"100","pl_off":"101"}`

func withSavingFeed(t *testing.T, test func(*savingFeed)) {
	inprocess.Bubble(t, func(t *testing.T) {
		n, _ := inprocess.Piped(t, broker.Options{SysInterval: -1})
		s := &savingFeed{broker: n.Broker, t: t, dir: t.TempDir(), free: 1 << 40, stop: func() {}}
		s.restart(func() {})
		defer func() { s.stop() }()
		test(s)
	})
}

func (s *savingFeed) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *savingFeed) restart(meanwhile func()) {
	s.stop()
	meanwhile()
	s.Feed = New(Options{Broker: s.broker})
	free := s.free
	h := recorder.New(recorder.Options{Dir: filepath.Join(s.dir, "history"), Disk: func() (int64, int64) { return free, 1 << 40 }})
	s.stop = s.Start(h, "", history.Settings{Topics: []string{"#"}, Except: s.except, Keep: time.Minute}, s.dir)
	time.Sleep(2 * time.Minute)
}

// crash restarts on a copy of the files as they are now.
func (s *savingFeed) crash() {
	inprocess.Settle()
	image := s.t.TempDir()
	s.check(os.CopyFS(image, os.DirFS(s.dir)))
	s.restart(func() { s.dir = image })
}

// send takes messages of the form "TOPIC PAYLOAD".
func (s *savingFeed) send(messages ...string) (sent []current.Message) {
	for _, m := range messages {
		name, payload, _ := strings.Cut(m, " ")
		var r recorder.Record
		r.Topic = name
		r.Payload = []byte(payload)
		r.Client = "hub"
		r.Millis = time.Now().UnixMilli()
		s.hear(&r)
		sent = append(sent, MessageOf(&r))
		time.Sleep(15 * time.Second)
	}
	return sent
}

func (s *savingFeed) expect(want string) {
	s.t.Helper()
	var all []string
	for _, v := range s.Matching(func(*current.Value) bool { return true }) {
		all = append(all, v.Label()+"="+v.Text)
	}
	slices.Sort(all)
	if got := strings.Join(all, " "); got != want {
		s.t.Errorf("got the values %q, want %q", got, want)
	}
}

func (s *savingFeed) fileHas(text string) bool {
	content, err := os.ReadFile(s.file.Name)
	s.check(err)
	return strings.Contains(string(content), text)
}

func TestValuesOutliveTheHistory(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.send(doorDeclaration, "rf 100", "rf 200", "level 5")
		time.Sleep(3 * time.Minute)
		s.restart(func() { // the file is almost a day old
			content, err := os.ReadFile(s.file.Name)
			s.check(err)
			_, values, _ := strings.Cut(string(content), "\n")
			saved := time.Now().Add(5*time.Minute - day).UnixMilli()
			s.check(os.WriteFile(s.file.Name, fmt.Appendf(nil, "{\"saved\":%d}\n%s", saved, values), 0o600))
		})
		s.expect("Door=on level=5 rf=200")
		s.send("level 6")
		time.Sleep(time.Minute)
		if s.fileHas(`"v":"6"`) {
			s.t.Error("the values were saved before a day had passed")
		}
		time.Sleep(5 * time.Minute)
		s.crash()
		s.expect("Door=on level=6 rf=200")
	})
}

func TestACrashBringsBackNothingThatWasRemoved(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.send(doorDeclaration, "rf 100", "level 5", "key hunter2")
		s.restart(func() {})
		s.send("level ")
		time.Sleep(2 * time.Minute)
		s.crash()
		s.expect("Door=on key=hunter2 rf=100")

		s.Reloaded(history.Settings{Topics: []string{"#"}, Except: []string{"key"}})
		s.send("homeassistant/binary_sensor/door/config ")
		s.crash()
		s.expect("rf=100")
	})
}

func TestExclusionsApplyOnLoading(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.send("level 5", "key hunter2", `stat/plug/RESULT {"WebPassword":"hunter2"}`)
		s.restart(func() { s.except = []string{"key"} })
		s.expect("level=5")
		if s.fileHas("hunter2") {
			s.t.Error("the file still has a secret")
		}
	})
}

func TestTroubleWithTheFileOfValues(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.send("level 5")
		s.restart(func() {
			content, err := os.ReadFile(s.file.Name)
			s.check(err)
			s.check(os.WriteFile(s.file.Name, fmt.Appendf(nil, "\x00\x00\n%s{\"filter\":", content), 0o600))
			s.free = 1 << 10
		})
		s.expect("level=5")
		s.send("level 6")
		s.restart(func() {}) // a full disk leaves the old file
		s.expect("level=5")
		s.restart(func() { s.check(os.RemoveAll(filepath.Join(s.dir, "history"))) })
		s.expect("")
	})
}

func TestARefillFindsADoorAmongOtherCodes(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.send(doorDeclaration)
		sent := s.send("rf 101", "rf 100", "rf 200", "rf 300")
		s.restart(func() { s.check(os.Remove(s.file.Name)) })
		refill := s.Refill(s.Keeps)
		for _, m := range slices.Backward(sent) {
			refill.Add(m)
		}
		s.expect("Door=on rf=300")
	})
}

func TestForgottenDevicesReturnOnce(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		name, payload, _ := strings.Cut(doorDeclaration, " ")
		s.check(s.broker.Publish(s.t.Context(), broker.Message{Topic: name, Payload: []byte(payload), QoS: 1, Retain: true}))
		time.Sleep(time.Minute)
		s.declarations.remove(func(*declared.Declaration) bool { return true })
		s.declarations.mu.Lock()
		s.declarations.period.Lasting = false // as in a file of 68741329
		s.declarations.mu.Unlock()
		for _, want := range []string{"Door=on rf=100", "rf=100"} {
			s.declarations.recoverForgotten(time.Now())
			s.send("rf 100")
			s.expect(want)
			s.declarations.remove(func(*declared.Declaration) bool { return true })
			s.restart(func() {})
		}
	})
}

func TestARepeatIsNoSignOfLifeAfterARestart(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		var first time.Time
		for _, name := range []string{"door", "gate"} { // a rename repeats the state
			list := fmt.Appendf(nil, `[{"friendly_name":%q,"ieee_address":"0x1","type":"EndDevice"}]`, name)
			m := broker.Message{Topic: zigbee.DefaultBase + zigbee.ListTopic, Payload: list, Retain: true}
			s.check(s.broker.Publish(s.t.Context(), m))
			s.check(s.broker.Publish(s.t.Context(), broker.Message{Topic: zigbee.DefaultBase + name, Payload: []byte("{}"), Retain: true}))
			time.Sleep(time.Second)
			s.restart(func() {})
			heard := s.networks.Save(zigbee.Source{Broker: s.broker, Keeps: s.Keeps})[0].Devices[0].Heard
			first = cmp.Or(first, heard)
			if heard.IsZero() || !heard.Equal(first) {
				s.t.Errorf("%s: got the sign of life %v, want %v", name, heard, first)
			}
		}
	})
}

func TestValuesDoNotOutlastATimeWithoutHistory(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.send("battery 4")
		s.restart(func() {})
		s.Reloaded(history.Settings{})
		inprocess.Settle()
		s.restart(func() {})
		s.expect("")
	})
}

func TestWasAbandoned(t *testing.T) {
	saved := time.Now()
	for name, x := range map[string]struct {
		historyBegin, started time.Duration
		want                  bool
	}{
		"a short downgrade":             {-20 * day, 11 * day, false},
		"a long downgrade":              {9 * day, 40 * day, true},
		"switched off for long":         {90 * day, 90 * day, false},
		"a crash, with a short history": {day / 2, 5 * day, false},
	} {
		if got := wasAbandoned(saved, saved.Add(x.historyBegin), saved.Add(x.started)); got != x.want {
			t.Errorf("%s: got %v, want %v", name, got, x.want)
		}
	}
}

func TestTheLossOfTheFileOfValuesIsRemembered(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.send(doorDeclaration, "rf 100")
		time.Sleep(time.Minute)
		s.restart(func() { s.check(os.Remove(s.file.Name)) })
		s.restart(func() {})
		if x := s.Discovery(); len(x.Values) != 0 || !x.Index.Devices[0].IsOlderThan(x.LostUntil) {
			s.t.Errorf("got %+v, want no values, and a device from before their loss", x)
		}
	})
}
