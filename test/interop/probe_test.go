package interop

import (
	"encoding/json"
	"os/exec"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
)

// TestProbe checks that every kind of `myelin probe` succeeds with our broker and with Mosquitto, and reports its
// duration.
func TestProbe(t *testing.T) {
	t.Parallel()
	if !exists(program()) {
		need.Lack(t, "there is no program to probe with")
	}
	for name, url := range map[string]string{"mosquitto": mosquitto(t), "own": "tcp://" + brokersUnderTest[0].tcp} {
		for _, version := range []string{"5", "311"} {
			for _, probe := range [][]string{
				{"roundtrip", "-q", "0"}, {"roundtrip", "-q", "2", "--size", "100000"}, {"connect"}, {"publish"}, {"retained"}, {"will"},
				{"qos", "-q", "0"}, {"qos", "--cut"}, {"qos", "-q", "2", "--cut"}, {"session"}, {"session", "-q", "2"}, {"shared"},
			} {
				if version == "311" && probe[0] == "shared" {
					continue // Mosquitto has them, and the standard does not
				}
				args := append([]string{"probe", url, "--json", "-V", version, "-W", "60", "--kind"}, probe...)
				out, err := exec.CommandContext(t.Context(), program(), args...).Output()
				var r struct {
					Class, Phase, Message string
					Spans                 []struct{ Phase string }
				}
				if bad := json.Unmarshal(out, &r); bad != nil || err != nil || r.Class != "ok" || r.Message != "" || len(r.Spans) < 3 {
					t.Errorf("%s: %q: %v, %v: %s in %s: %s", name, args, err, bad, r.Class, r.Phase, r.Message)
				}
			}
		}
	}
}
