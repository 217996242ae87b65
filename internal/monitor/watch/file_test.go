package watch

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// The file has every field that silence probes, online probes and watches store.
func TestBytesOfTheFileOfDevices(t *testing.T) {
	const (
		head   = `{"version":1,"probe":"home","kind":"online","filter":"home/+","listened":9000`
		ended  = `,"ended":[{"device":"fan","topic":"","words":"gone","since":"0001-01-01T00:00:00Z","reason":"forgotten"}]`
		device = `{"name":"a\u003cb","heard":1,"away":2,"listened":3,"reported":true,"gone":true,"longer":true,"retained":true,` +
			`"unheard":true,"stated":true,"stale":4,"told":{"source":"status","offline":true},"gaps":[5,6]}` + "\n"
		end = `{"end":true}` + "\n"
	)
	for _, line := range []string{device, `{"name":"bare"}` + "\n"} {
		file := head + ended + "}\n" + line + end
		p := compile(t, probe.Check{Name: "home", Kind: "online", Target: "mqtt://localhost", Subscribe: "home/+", Silent: time.Minute})
		if err := p.ReadDevices(strings.NewReader(file)); err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		_ = p.WriteDevices(&got) // a Builder does not fail
		_ = p.AppendDevices(&got)
		if want := file + head + "}\n" + end; got.String() != want {
			t.Errorf("got\n%swant\n%s", &got, want)
		}
	}
}
