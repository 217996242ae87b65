package cli

import (
	"slices"
	"strings"
	"testing"
)

// TestArguments checks that passwords are overwritten in the original arguments and kept in the copy.
func TestArguments(t *testing.T) {
	for line, want := range map[string]string{
		"myelin pub -t a -P hush -m b":                    "myelin pub -t a -P **** -m b",
		"myelin sub -dvP hush":                            "myelin sub -dvP ****",
		"myelin sub -Phush -t a":                          "myelin sub -P**** -t a",
		"myelin rr --password=hush --pw hush":             "myelin rr --password=**** --pw ****",
		"myelin pub --key-password hush":                  "myelin pub --key-password ****",
		"myelin pub -L mqtt://me:hu/sh@h/t":               "myelin pub -L mqtt://me:*****@h/t",
		"myelin pub --proxy=socks5h://me:hush@h":          "myelin pub --proxy=socks5h://me:****@h",
		"myelin check mqtts://me:hush@h:8883":             "myelin check mqtts://me:****@h:8883",
		"myelin check mqtts://h:8883":                     "myelin check mqtts://h:8883",
		"myelin pub -t a -p 1883 -m b -i Peter":           "myelin pub -t a -p 1883 -m b -i Peter",
		"myelin pub -P":                                   "myelin pub -P",
		"myelin":                                          "myelin",
		"/usr/bin/mosquitto_sub -t a -u me -P hush":       "/usr/bin/mosquitto_sub -t a -u me -P ****",
		"mosquitto_passwd -b file me hush":                "mosquitto_passwd -b file me ****",
		"mosquitto_passwd -H sha512 -c -b file me hush":   "mosquitto_passwd -H sha512 -c -b file me ****",
		"mosquitto_passwd -b file me -hush":               "mosquitto_passwd -b file me *****",
		"myelin passwd -b file me hush":                   "myelin passwd -b file me ****",
		"myelin passwd file me --password-file secret -D": "myelin passwd file me --password-file secret -D",
	} {
		args := strings.Fields(line)
		original := make([]string, len(args))
		for i, a := range args {
			original[i] = string([]byte(a)) // in memory that can be written
		}
		if got := Arguments(original); !slices.Equal(got, args) {
			t.Errorf("%s: the copy is %q", line, got)
		}
		if got := strings.Join(original, " "); got != want {
			t.Errorf("%s: others see %s", line, got)
		}
	}
}
