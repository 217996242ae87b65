package history

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestSecretsOfDevicesAreLeftOut(t *testing.T) {
	for _, x := range []struct {
		topic, payload string
		want           bool
	}{
		{"cmnd/plug/MqttPassword", "secret", true},
		{"plug/cmnd/password1", "secret", true},
		{"cmnd/tasmotas/backlog", "SSId1 home; PASSWORD1 secret", true},
		{"stat/plug/RESULT", `{"WebPassword":"secret"}`, true},
		{"stat/plug/MQTTPASSWORD", `{"MqttPassword":"secret"}`, true},
		{"stat/plug/LOGGING", "CMD: MqttPassword secret", true},
		{"shellyplus1-a8/rpc", `{"method":"WiFi.SetConfig","params":{"config":{"sta":{"pass" : "secret"}}}}`, true},
		{"home/hall/light/rpc", `{"method":"Shelly.SetAuth","params":{"ha1":"5e88"}}`, true},
		{"shellyplus1-a8/rpc", `{"method":"Shelly.PutTLSClientKey","params":{"data":"MIIE"}}`, true},
		{"shellyplus1-a8/rpc", `{"src":"bypass","method":"Switch.Set","params":{"id":0,"on":true}}`, false},
		{"shellyplus1-a8/events/rpc", `{"method":"NotifyEvent","params":{"events":[{"event":"pass"}]}}`, false},
		{"line/rpc", `{"result":"pass"}`, false},
		{"line/test", `{"result":"pass"}`, false},
		{"cmnd/plug/Backlog", "Power ON; Dimmer 50", false},
		{"stat/plug/RESULT", `{"POWER":"ON"}`, false},
		{"cmnd/password-safe/Power", "ON", false},
		{"server/stat/logins", `{"wrong_password":3}`, false},
		{"door/password", "wrong", false},
	} {
		m := forward.Message{Message: packet.Message{Topic: x.topic, Payload: []byte(x.payload)}}
		if got := excludes(&m, nil, nil); got != x.want {
			t.Errorf("%s %s is left out: got %v, want %v", x.topic, x.payload, got, x.want)
		}
	}
}
