package history

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/topic"
)

// The history leaves out a command to a device, or its answer, that names a secret. No topic filter can select these
// messages, because they share their topics with ordinary commands and answers.

// secretWords name a secret, in lower case. Tasmota's commands contain the first word. The others belong to a Shelly:
// the hash of its own password, and the call that uploads its private key.
var secretWords = []string{"password", `"ha1"`, `"shelly.puttlsclientkey"`}

// passKey matches the key of a Shelly's password for a network or a broker. As a value, the word is harmless.
var passKey = regexp.MustCompile(`"pass"\s*:`)

// hasSecret reports whether a message is a command or an answer that names a secret.
func hasSecret(name string, payload []byte) bool {
	some, all := secretsOn(name)
	return all || (some && namesSecret(payload))
}

// secretsOn implements forward.Spec.Secrets.
func secretsOn(name string) (some, all bool) {
	last := name[strings.LastIndexByte(name, '/')+1:]
	if last == "rpc" {
		return !strings.HasSuffix(name, "/events/rpc"), false // a Shelly's notifications have its readings
	}
	if !strings.Contains(name, "cmnd") && !strings.Contains(name, "stat/") { // most topics end here
		return false, false
	}
	for level := range topic.Levels(name) {
		isAnswer := level == "stat" && (last == "RESULT" || last == "LOGGING" || strings.Contains(last, "PASSWORD"))
		if level == "cmnd" || isAnswer {
			return true, namesSecret([]byte(last))
		}
	}
	return false, false
}

func namesSecret(text []byte) bool {
	text = bytes.ToLower(text)
	return passKey.Match(text) || slices.ContainsFunc(secretWords, func(word string) bool { return bytes.Contains(text, []byte(word)) })
}
