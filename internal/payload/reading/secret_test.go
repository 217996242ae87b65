package reading

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// maskCases have an empty result if the payload stays.
var maskCases = []struct{ topic, payload, want string }{
	{"keypad", `{"action_code":"7391","tamper":true}`, `{"action_code":"***","tamper":true}`},
	{"keypad", "\ufeff {\"action_code\" :\n7391 }", "\ufeff {\"action_code\" :\n\"***\" }"},
	{"door", `{"users":{"1":{"pin_code":-7.3e1},"2":{"pin_code":"1"}}}`, `{"users":{"1":{"pin_code":"***"},"2":{"pin_code":"***"}}}`},
	{"door", `{"pin_code":{"user":1,"pin_code":7391}}`, `{"pin_code":{"user":1,"pin_code":"***"}}`},
	{"gateway", `[{"wifiPassword":"a\"b\\","PASSWORD":"c"}]`, `[{"wifiPassword":"***","PASSWORD":"***"}]`},
	{"gateway", `{"t":nan,"password":"plum"}`, `{"t":nan,"password":"***"}`},
	{"gateway", `{"password":"plu`, `{"password":"***"`},
	{"keypad/action_code", "7391", "***"},
	{"door/users-1-pin_code", "7391", "***"},
	{"zwave/front/lock/user_code/endpoint_0/userCode/1", `{"time":1,"value":"7391"}`, "***"},
	{"zwave/5/99/0/adminCode", "7391", "***"},
	{"zwave/5/113/0/Access_Control", `{"value":{"userId":1,"userCode":"7391"}}`, `{"value":{"userId":1,"userCode":"***"}}`},
	{"gateway", `{"wifi_pass":"plum","mqtt_pass":"online","password":7391}`, `{"wifi_pass":"***","mqtt_pass":"***","password":"***"}`},
	{"guest/password", "plum", "***"},
	{"gateway/text/wifi_password/state", "plum", "***"},
	{"gateway/switch/require_password/state", "ON", ""},
	{"app", `{"require_password":"ON","show_password":"false"}`, ""},
	{"server/wrong_password", "3", ""},
	{"server/password/age", "3600", ""},
	{"homeassistant/sensor/keypad/action_code/config", `{"name":"Code"}`, ""},
	{"zwave/5/99/0/userIdStatus/1", `{"value":1}`, ""},
	{"server", `{"code":200,"statusCode":200,"next_pass":"21:04"}`, ""},
	{"keypad/action_code", "", ""},
	{"till/transaction_code", `{"transaction_code":7391}`, ""},
	{"keypad", `{"action_code":null,"pin_code":"","password":false}`, ""},
	{"server", `{"wrong_password":3}`, ""},
	{"lock", `{"alarm":"wrong_password","list":["password","plum"]}`, ""},
	{"config", `{"template":"{\"pin_code\":\"{{ value }}\"}","password":{"type":"string"}}`, ""},
	{"ap", `{"psk":"plum","wifiPwd":"fig","WPA_PASSPHRASE":"pear"}`, `{"psk":"***","wifiPwd":"***","WPA_PASSPHRASE":"***"}`},
	{"ap/wifi_psk", "plum", "***"},
	{"modem", `{"qpsk":12345,"task":"scan","use_psk":true}`, ""},

	{"camera", `["rtsp://me:p@s#s@cam:554/1","ftp:\/\/me:a\u0026b@nas"]`, `["rtsp://me:***@cam:554/1","ftp:\/\/me:***@nas"]`},
	{"camera", `{"url":"http://cam/snap?user=me&pwd=plum&n=1"}`, `{"url":"http://cam/snap?user=me&pwd=***&n=1"}`},
	{"log", "no redis://:plum@db or smtp://me@example.com:fig@mail", "no redis://:***@db or smtp://me@example.com:***@mail"},
	{"links", `["http://host:80/a@b","http://host:80?to=a@b","ssh://git@host:22","http://[::1]:80/?low_pass=3","a:b@c"]`, ""},
	{"password in a table", "cam,rtsp://admin:2024,Winter@cam/x", "cam,rtsp://admin:***@cam/x"},
	{"table", "door,http://camera.example:8080,21.5,ops@example.com <b>http://cam:80<br>ops@example.com", ""},
	{"table", "door,rtsp://me:2024;Abc@cam,21.5", "door,rtsp://me:***@cam,21.5"},
	{"camera", "rtsp://me:2024;Abc@cam rtsp://me:p<l,u'm>@cam", "rtsp://me:***@cam rtsp://me:***@cam"},
	{"binary", "\x12\x13rtsp://me:plum@cam", ""},

	{"plant/robot", `{"action_code":12,"clock":5}`, `{"action_code":"***","clock":5}`},
	{"depot/truck", `{"city":"Pune","pin_code":411001}`, `{"city":"Pune","pin_code":"***"}`},
	{"depot/truck", `{"pin_code":"411001","district":"Pune"}`, `{"pin_code":"***","district":"Pune"}`},
	{"home/Keypad", `{"action_code":12}`, `{"action_code":"***"}`},
	{"hall", `{"action":"disarm","action_code":12}`, `{"action":"disarm","action_code":"***"}`},
	{"hall", `{"action_code":"12"}`, `{"action_code":"***"}`},
	{"hall", `{"action_code":7391}`, `{"action_code":"***"}`},
	{"hall/action_code", "12", "***"},
	{"hall", `{"pin_code":411001}`, `{"pin_code":"***"}`},
	{"hall", `{"city":"Pune","pin_code":7391}`, `{"city":"Pune","pin_code":"***"}`},
	{"hall", `{"city":"Pune","pin_code":411001,"state":"LOCK"}`, `{"city":"Pune","pin_code":"***","state":"LOCK"}`},
	{"binary", "\x12\x13" + `{"password":"plum"}`, ""},
}

func TestMaskSecrets(t *testing.T) {
	for _, x := range maskCases {
		want := x.want
		if want == "" {
			want = x.payload
		}
		if got := MaskSecrets(x.topic, []byte(x.payload)); string(got) != want {
			t.Errorf("%s %s: got %s, want %s", x.topic, x.payload, got, want)
		}
	}
}

func TestMaskingNothingAllocatesNothing(t *testing.T) {
	for _, text := range []string{`{"temperature":21.5}`, `{"action_code":"***","battery":90}`, `{"url":"http://host/a"}`} {
		payload := []byte(text)
		if n := testing.AllocsPerRun(10, func() { MaskSecrets("zigbee2mqtt/hall", payload) }); n != 0 {
			t.Errorf("%s: got %v allocations, want 0", text, n)
		}
	}
}

// FuzzMaskSecrets compares the scanner with a model that works on decoded JSON.
func FuzzMaskSecrets(f *testing.F) {
	for _, x := range maskCases {
		f.Add([]byte(x.payload))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		before := bytes.Clone(payload)
		masked := MaskSecrets("lock", payload)
		if !bytes.Equal(payload, before) {
			t.Fatalf("the argument %q became %q", before, payload)
		}
		if again := MaskSecrets("lock", masked); !bytes.Equal(again, masked) {
			t.Fatalf("%q: masked twice: got %q, want %q", payload, again, masked)
		}
		if !json.Valid(payload) {
			return
		}
		got := decodeKeepingNumbers(t, masked)
		if bytes.Contains(payload, []byte(`\u`)) || bytes.Contains(payload, []byte("/")) { // the model lacks escapes and URLs
			return
		}
		if want := maskDecoded("", decodeKeepingNumbers(t, payload)); !reflect.DeepEqual(got, want) {
			t.Fatalf("%q: got %v, want %v", payload, got, want)
		}
	})
}

func decodeKeepingNumbers(t *testing.T, text []byte) (value any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&value); err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return value
}

func maskDecoded(key string, value any) any {
	switch v := value.(type) {
	case map[string]any:
		for k := range v {
			v[k] = maskDecoded(k, v[k])
		}
	case []any:
		for i := range v {
			v[i] = maskDecoded("", v[i])
		}
	case string:
		if IsSecretKey(key) && v != Mask && !IsFlag(v) {
			return Mask
		}
	case json.Number:
		if isCodeKey(key) || (isPasswordKey(key) && len(v) > maxCountDigits) {
			return Mask
		}
	}
	return value
}

func TestIsSecret(t *testing.T) {
	for message, want := range map[string]bool{
		`keypad {"action_code":7}`: true, `door {"users":{"1":{"pin_code":"7391"}}}`: true, "door/pin_code 7391": true,
		`gateway {"password":"abc"}`: true, `gateway {"wifi_password":"7391"}`: true,
		`keypad {"action_code":"***"}`: false, `server {"wrong_password":3}`: false, `server {"has_password":true}`: false,
		`till {"transaction_code":7391}`: false, `app {"require_password":"ON"}`: false, "app/require_password ON": false,
		"guest/password plum": true, `zwave/5/99/0/userCode/1 {"value":"7391"}`: true, `gateway {"mqtt_pass":"plum"}`: true,
		"camera rtsp://me:plum@cam": true, "camera rtsp://me:***@cam": false,
	} {
		topic, payload, _ := strings.Cut(message, " ")
		values, err := Report(topic, []byte(payload))
		if err != nil {
			t.Fatal(err)
		}
		got := false
		for v := range values {
			got = new(v.Reading(topic)).IsSecret()
		}
		if got != want {
			t.Errorf("%s: got %t, want %t", message, got, want)
		}
	}
}
