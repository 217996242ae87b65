package sink

import (
	"runtime"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/payload/sparkplug"
	"github.com/myelin-mqtt/myelin/test/need"
)

const postgresKeys = "postgres: {url: 'postgres://h/d'}"

type uncounted struct{}

func (uncounted) Discarded(string)         {}
func (uncounted) LackedValue(string, bool) {}
func (uncounted) FailedCondition(string)   {}

// encoder returns a function that does with a message what its sink does, short of sending it.
func encoder(t testing.TB, keys string) func(m forward.Message) error {
	s := one(t, "topics: ['a/{x}', 'spBv1.0/#'], "+keys)
	lines := lineWriter{measurement: "mqtt", tags: []string{"topic", "x"}}
	table := newTable(s)
	types := []columnType{{}, {}, {oid: jsonbType}, {oid: byteaType}}
	return func(m forward.Message) error {
		if !s.wants(uncounted{}, &m) {
			return nil
		}
		all, err := s.records(&m)
		for i := 0; i < len(all) && err == nil; i++ {
			switch s.Kind {
			case "influxdb":
				_, err = lines.append(nil, all[i])
			case "postgres":
				var row [][]byte
				row, err = table.row(all[i], types, false)
				copyText([][][]byte{row})
			default:
				_, _, err = new(webhook).body(all[i : i+1])
			}
		}
		return err
	}
}

func BenchmarkEncode(b *testing.B) {
	m := message("a/1", `{"temperature":21.5,"humidity":40,"state":"ON","name":"hall"}`)
	for name, keys := range map[string]string{"influxdb": influxKeys, "postgres": postgresKeys} {
		b.Run(name, func(b *testing.B) {
			encode := encoder(b, keys)
			b.ReportAllocs()
			for b.Loop() {
				_ = encode(*m)
			}
		})
	}
}

// TestLargePayloadsTakeAFewTimesTheirSize counts all that is allocated, so it cannot run beside other tests.
func TestLargePayloadsTakeAFewTimesTheirSize(t *testing.T) {
	need.NoRace(t)
	const size, webKeys = 1 << 19, "http: {url: 'http://h'}"
	long := strings.Repeat("a", size)
	binary := strings.Repeat("\x01\xff", size/2)
	image := `{"n":1,"image":"` + long + `"}`
	wide := "[" + strings.Repeat("1,", size/2) + "1]"
	for _, x := range []struct {
		keys, payload string
		times         uint64
	}{
		{influxKeys, image, 0},
		{influxKeys, wide, 0},
		{influxKeys, binary, 0},
		{influxKeys, `["` + strings.Repeat("\xff", size) + `\n",1]`, 0},
		{influxKeys, "[" + strings.Repeat("1", size) + ",1]", 0},
		{"each: payload, " + influxKeys, wide, 0},
		{"where: payload.n == 1, " + influxKeys, image, 2},
		{"where: 'float(text) > 1', " + webKeys, long, 20},
		{postgresKeys, image, 1},
		{postgresKeys, binary, 4},
		{influxKeys, metrics(1, textMetric(strings.Repeat(binary, sparkplug.MaxText/size))), 0},
	} {
		m := message("a/1", x.payload)
		if x.payload[0] == 0x08 {
			m.Topic = "spBv1.0/g/NDATA/n"
		}
		encode := encoder(t, x.keys)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := encode(*m)
		runtime.ReadMemStats(&after)
		taken := after.TotalAlloc - before.TotalAlloc
		if taken > x.times*size+size/2 || (err != nil && len(err.Error()) > 1000) {
			t.Errorf("%s: %.20q takes %d times its size: %.200v", x.keys, x.payload, taken/size, err)
		}
	}
}
