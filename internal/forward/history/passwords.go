package history

import (
	"bytes"
	"strings"

	"github.com/myelin-mqtt/myelin/topic"
)

// hasTasmotaPassword reports whether a message is a Tasmota command such as MqttPassword, or the answer that repeats
// the password. No topic filter can select these messages: commands ignore case, Backlog carries them in its payload,
// and all answers share the topic RESULT.
func hasTasmotaPassword(name string, payload []byte) bool {
	last := name[strings.LastIndexByte(name, '/')+1:]
	for level := range topic.Levels(name) {
		isAnswer := level == "stat" && (last == "RESULT" || last == "LOGGING" || strings.Contains(last, "PASSWORD"))
		if level == "cmnd" || isAnswer {
			return mentionsPassword([]byte(last)) || mentionsPassword(payload)
		}
	}
	return false
}

func mentionsPassword(text []byte) bool {
	return bytes.Contains(bytes.ToLower(text), []byte("password"))
}
