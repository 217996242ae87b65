package sink

import (
	"net/url"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/topic"
)

const rejected = "rejected"

// expect checks what a sink would send.
func expect(t *testing.T, keys, topic, payload, want string) {
	t.Helper()
	got, err := one(t, "topics: ['a/{x}', 'b/{type}/#'], "+keys).describe(message(topic, payload))
	if !strings.Contains(want, "# s") {
		got = withoutComments(got)
	}
	if forward.IsRejection(err) {
		got = rejected
	}
	if got != want {
		t.Errorf("%s with %s %.80s:\ngot  %.200s, %v\nwant %s", keys, topic, payload, got, err, want)
	}
}

// withoutComments removes from a preview what the sink skips.
func withoutComments(text string) string {
	text, _, _ = strings.Cut("\n"+text, "\n# s")
	return strings.TrimPrefix(text, "\n")
}

func TestExpressions(t *testing.T) {
	const payload = `{"n":20,"f":1.5,"s":"unavailable","yes":true,"l":[1,{"k":2}],"big":9007199254740993}`
	for _, x := range [][2]string{
		{`payload.l[1].k + payload.l[-2]`, "3"},
		{`payload.big`, "9007199254740993"},
		{`payload.n * payload.f / 4 - 1`, "6.5"},
		{`payload.n % 7`, "6"},
		{`[payload.no.such, payload.s.x, payload.l[5], payload.l.x, payload.n[0], payload?.no?.x]`, "[null,null,null,null,null,null]"},
		{`[payload.no * 2, payload.no > 1, payload.no <= 1, payload.s > 1]`, "[null,false,false,false]"},
		{`[string(payload.n) == payload.n, payload.n < "100", payload.n in ["20"], (user.no ?? "3") > 2]`, "[true,true,true,true]"},
		{`[payload.n >= 20, payload.f < 1]`, "[true,false]"},
		{`[payload.no || payload.yes, payload.no && true, !payload.no, payload.no ? 1 : 2, payload.no ?? 3]`, "[true,false,true,2,3]"},
		{`[x, type, topic, client, user.k, user.no, size == len(text)]`, `["hall",null,"a/hall","sensor","v",null,true]`},
		{`time + 90m`, "2026-01-01T01:30:00Z"},
		{`time.Year()`, "2026"},
		{`upper(x) + "!"`, "HALL!"},
		{`split(topic, "/")[1]`, "hall"},
		{`payload.no matches "a" || payload.no contains "a" || 1 in payload.no`, "false"},
		{`map(filter(1..3, # > 1), # * payload.n)`, "[40,60]"},
		{`payload.s * 2`, rejected},
		{`payload.n / 0`, rejected},
		{`payload.no`, ""},
	} {
		source := x[0]
		want := x[1]
		if want != "" && want != rejected {
			want = "c " + want
		}
		expect(t, "publish: {topic: c, payload: '"+source+"'}", "a/hall", payload, want)
	}
}

func TestChoice(t *testing.T) {
	const sink = "except: ['b/+/set'], where: 'payload.on', publish: {topic: 'c/{type ?? x}'}"
	expect(t, sink, "b/lamp/state", `{"on":true}`, `c/lamp {"on":true}`)
	expect(t, sink, "b/lamp/set", `{"on":true}`, "")
	expect(t, sink, "a/lamp", `{"on":true} trailing`, "")
	expect(t, sink, "a/lamp", `{}`, "")
	expect(t, "where: 'int(text) > 1', prometheus: {}", "a/1", "text", rejected)
}

func TestTime(t *testing.T) {
	const unset = "2026-01-01T00:00:00Z\n# uses the arrival time, because the device's clock does not appear to be set"
	for _, x := range [][2]string{
		{`1700000000`, "2023-11-14T22:13:20Z"},
		{`1700000000.25`, "2023-11-14T22:13:20.25Z"},
		{`"1700000000123"`, "2023-11-14T22:13:20.123Z"},
		{`1700000000123456`, "2023-11-14T22:13:20.123456Z"},
		{`1700000000123456789`, "2023-11-14T22:13:20.123456789Z"},
		{`"2024-05-01T12:00:00+02:00"`, "2024-05-01T10:00:00Z"},
		{`"2024-05-01 12:00:00.5+0200"`, "2024-05-01T10:00:00.5Z"},
		{`null`, "2026-01-01T00:00:00Z"},
		{`0`, unset},
		{`86400000`, unset},
		{`"946684812.5"`, unset},
		{`"1970-01-01T00:00:12"`, unset},
		{`"1970-01-01T00:00:12+08:00"`, unset},
		{`"1985-01-01T00:00:00Z"`, "1985-01-01T00:00:00Z"},
		{`"soon"`, rejected},
		{`-1`, rejected},
		{`1e30`, rejected},
		{`"9999-01-01T00:00:00Z"`, rejected},
		{`"NaN"`, rejected},
	} {
		value := x[0]
		want := x[1]
		if want != rejected {
			want = "c " + want
		}
		expect(t, "time: payload.t, publish: {topic: c, payload: time}", "a/1", `{"t":`+value+`}`, want)
	}
}

func TestPlaceholders(t *testing.T) {
	const hook = "http: {url: 'http://h/secret/{payload.p}?q={x}'}"
	expect(t, hook, "a/b c&d", `{"p":"1/2?3"}`, `POST http://h, {payload.p} is 1%2F2%3F3, {x} is b+c%26d: {"p":"1/2?3"}`)
	for _, payload := range []string{`{}`, `{"p":""}`, `{"p":".."}`, `{"p":"../admin"}`, `{"p":"` + strings.Repeat("x", maxURL) + `"}`} {
		expect(t, hook, "a/1", payload, rejected)
	}
	expect(t, "publish: {topic: 'c/{text}/{topic}'}", "a/1%", "+/#%\x00", "c/%2B%2F%23%25%00/a/1% +/#%\x00")
	expect(t, "publish: {topic: '{text}/c/d', payload: '1'}, except: ['+/c/d']", "a/1", "$SYS", rejected)
	expect(t, "publish: {topic: 'c/{text}'}", "a/1", strings.Repeat("x", 1<<16), rejected)
}

// TestValuesStayData checks that no text changes the shape of a URL or a topic.
func TestValuesStayData(t *testing.T) {
	web := one(t, "topics: [a], prometheus: {}")
	to, err := web.address("https://h.example/p/{text}/end?q={text}&last=1")
	must(t, err)
	copies := one(t, "topics: [a], publish: {topic: 'b/{text}/end'}")
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.OneOf(rapid.String(), rapid.StringOf(rapid.RuneFrom([]rune("a/.?#&=%+@ \\\n\x00")))).Draw(t, "text")
		r, _ := first(web.records(message("a", text)))
		if got, err := to.of(r); err == nil {
			u, err := url.Parse(got)
			if err != nil || u.Host != "h.example" || u.Path != "/p/"+text+"/end" || strings.Count(u.EscapedPath(), "/") != 3 ||
				len(u.Query()) != 2 || u.Query().Get("q") != text {
				t.Fatalf("%q: got %s, want the value escaped within one path level and one query parameter", text, got)
			}
		} else if strings.Trim(text, `/\`) != "" && !strings.Contains(text, ".") {
			t.Fatalf("%q: %v", text, err)
		}
		w, _ := copies.open(copies.place(nil))
		if m, err := w.(*publisher).copyOf(r); err != nil || topic.CheckName(m.Topic) != nil || !topic.Match("b/+/end", m.Topic) {
			t.Fatalf("%q gives %v, %v", text, m, err)
		}
	})
}
