package feed

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

const (
	keypadReport      = `{"action":"disarm","action_code":"739139","tamper":true}`
	keypadValues      = "action=disarm action_code=*** tamper=true"
	keypadDeclaration = `homeassistant/sensor/keypad/config {"name":"Code","stat_t":"keypad","val_tpl":"{{ value_json.action_code }}"}`
)

func TestValuesOfRetainedMessagesAreMasked(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.check(s.broker.Publish(s.t.Context(), broker.Message{Topic: "keypad", Payload: []byte(keypadReport), QoS: 1, Retain: true}))
		s.ReadRetained()
		s.expect(keypadValues)
	})
}

func TestLiveMessagesAreMasked(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.Reloaded(history.Settings{})
		inprocess.Settle()
		topics := []string{"keypad", "keypad/set"}
		s.Follow(topics, nil)
		defer s.StopFollowing()
		s.check(s.broker.Publish(s.t.Context(), broker.Message{Topic: "keypad", Payload: []byte(keypadReport)}))
		s.check(s.broker.Publish(s.t.Context(), broker.Message{Topic: "keypad/set", Payload: []byte(`{"pin_code":739139}`)}))
		time.Sleep(time.Second)
		s.expect(keypadValues)
		var got []string
		for _, m := range s.Follow(topics, nil) {
			got = append(got, string(m.Payload))
		}
		if want := strings.Replace(keypadReport, "739139", "***", 1); len(got) != 1 || got[0] != want {
			s.t.Errorf("got the messages %q, want only %q", got, want)
		}
	})
}

// TestValuesOfUnmaskedRecordsAreMasked stands for the files that older versions have left in the history.
func TestValuesOfUnmaskedRecordsAreMasked(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.send(keypadDeclaration, "keypad "+keypadReport)
		s.expect("Code=*** " + keypadValues)
		s.restart(func() {})
		s.expect("Code=*** " + keypadValues)
		if s.fileHas("739139") {
			s.t.Error("the file has the code")
		}
	})
}

func TestSavedSecretsAreRemoved(t *testing.T) {
	withSavingFeed(t, func(s *savingFeed) {
		s.send(keypadDeclaration, "keypad "+keypadReport, `gateway {"wifi_password":"739139","wrong_password":3}`, "door/pin_code 739139")
		s.restart(func() { // as older versions have written it
			content, err := os.ReadFile(s.file.Name)
			s.check(err)
			content = []byte(strings.ReplaceAll(string(content), "***", "739139"))
			content = fmt.Appendln(content, `{"filter":"sites/oslo/z2m/bridge/response/backup","entries":[{"f":"zip","v":"739139"}]}`)
			s.check(os.WriteFile(s.file.Name, content, 0o600))
		})
		s.expect("action=disarm tamper=true wrong_password=3")
		if s.fileHas("739139") {
			s.t.Error("the file still has a secret")
		}
	})
}
