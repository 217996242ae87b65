package rule

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// The file has every field that a rule stores, except "over", whose entries are not loaded.
func TestBytesOfTheFileOfARule(t *testing.T) {
	const file = `{"version":1,"probe":"cold","kind":"value","filter":"-","listened":9000,` +
		`"rule":{"seen":"scope","cleared":"c/g","stale":"x y"}}` + "\n" +
		`{"name":"c/f\u0000t","heard":1,"away":2,"listened":3,"reported":true,"gone":true,"retained":true,` +
		`"value":{"device":"f","id":"user:f","topic":"c/f","field":"t","path":"a.t","unit":"°C","title":"T","label":"Cold",` +
		`"bad":"-4","good":"-19","bad_at":4,"good_at":5,"hold":6,"matched":true,"crossed":"above its max","list":"payload",` +
		`"item":"f","taken":7,"lag":8,"earlier":[{"from":9,"to":10,"bad":"-5"}],"began":11},"gaps":[12,13]}` + "\n" +
		`{"end":true}` + "\n"
	p := compile(t, probe.Check{Name: "cold", Subscribe: "c/+", Is: "1"}, probe.Options{}, Options{})
	if err := p.ReadDevices(strings.NewReader(file)); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	if err := p.WriteDevices(&got); err != nil || got.String() != file {
		t.Errorf("got %v and\n%swant\n%s", err, &got, file)
	}
}

func TestBytesOfAnEntryThatIsOver(t *testing.T) {
	c := probe.Check{Subscribe: "c/+", Is: "1", For: leastHold}
	b := newRuleBench(t, c)
	b.play(c, "c/f 1\n= \nc/f 0")
	b.file.Reset()
	_ = b.AppendDevices(&b.file) // a Buffer does not fail
	if want := `,"over":true}}` + "\n" + `{"end":true}` + "\n"; !strings.HasSuffix(b.file.String(), want) {
		t.Errorf("got\n%swant the ending\n%s", &b.file, want)
	}
}
