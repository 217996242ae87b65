package auth

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

func emqxOptions() ServiceOptions {
	return ServiceOptions{
		Protocol: emqxProtocol, Body: Template{"username": "${username}", "password": "${password}"}, Cache: time.Minute,
		TopicURL: "http://127.0.0.1/topic", TopicBody: Template{"topic": "${topic}"},
	}
}

// admit returns a client that has logged in.
func admit(t *testing.T, g *Authenticator, user string) *broker.Client {
	t.Helper()
	c := &broker.Client{ID: "c", Username: user}
	a := ask(g, &broker.AuthRequest{Client: c, Password: []byte("p")})
	if a.Code.Failed() {
		t.Fatalf("got %+v, want success", a)
	}
	c.Grant = a.Grant
	c.Proof = a.Proof
	return c
}

// access asks as the broker does.
func access(rules *acl.Authorizer, q broker.AccessRequest) broker.Decision {
	done := make(chan bool)
	if d := rules.Access(&q, func() { close(done) }); d != broker.Later {
		return d
	}
	<-done
	return rules.Access(&q, func() {})
}

func emqxVerdict(status int, body string) verdict {
	var err error
	if status != http.StatusOK {
		err = statusError{code: status, body: body}
	}
	got, err := parseEMQX([]byte(body), err)
	a, err := readEMQXLogin(got, err, time.Unix(1.7e9, 0))
	if err != nil {
		return failed
	}
	return a.verdict
}

func TestEMQXAnswers(t *testing.T) {
	f := func(want verdict, status int, bodies ...string) {
		t.Helper()
		for _, body := range bodies {
			if got := emqxVerdict(status, body); got != want {
				t.Errorf("%d %s: got verdict %d, want %d", status, body, got, want)
			}
		}
	}
	const allow = `{"result":"allow"}`
	const deny = `{"result":"deny"}`
	f(yes, 204, "")
	f(yes, 200, allow, `{"result":"allow","is_superuser":false,"acl":[],"expire_at":1800000000,"note":1}`)
	f(undecided, 200, `{"result":"ignore"}`)
	f(no, 200, deny, "result=deny", `{"result":"deny","user":"&result=allow&"}`)
	f(yes, 200, "result=allow", "is_superuser=false&result=allow")
	f(failed, 200, "result=deny&result=allow", "result=allow&ok=false", "<p>&result=allow&</p>")
	f(no, 400, deny)
	f(no, 401, "", "Unauthorized", deny)
	f(no, 403, `{"error":"x"}`)
	f(failed, 200, "", "allow", "deny", "ignore", "{}", "null", `{"result":true}`, allow+deny, `{"result":"deny","result":"allow"}`)
	f(failed, 201, allow)
	f(failed, 204, "deny")
	f(failed, 403, allow)
	f(failed, 404, "", allow)
	f(failed, 429, deny)
	f(failed, 500, deny)
	for _, field := range []string{
		`"ok":false`, `"Allow":false`, `"RESULT":"allow"`, `"expire_at":1600000000`,
		`"expire_at":1800000000000`, `"expire_at":"1800000000"`, `"acl":{"pub":["a"]}`, `"acl":[null]`, `"acl":[{"topic":"a"}]`,
	} {
		f(failed, 200, `{"result":"allow",`+field+`}`)
	}
	for _, rest := range []string{
		`"eq #"`, `"%u"`, `"%c"`, `"${peerhost}"`, `"a/#/b"`, `1`, `"a","qos":1`, `"a","retain":true`, `"a","permission":"allow"`,
		`"a","qos":[]`, `"a","ipaddr":"10.0.0.0/8"`,
	} {
		f(failed, 200, `{"result":"allow","acl":[{"permission":"deny","action":"all","topic":`+rest+`}]}`)
	}
}

// FuzzEMQXAnswer checks that only a plain yes admits a client.
func FuzzEMQXAnswer(f *testing.F) {
	f.Add(200, `{"result":"allow","ok":true,"expire_at":2e9,"acl":[{"permission":"deny","action":"all","topics":["${username}/#"]}]}`)
	f.Add(200, "result=allow&is_superuser=1")
	f.Add(403, `{"result":"deny","is_superuser":true}`)
	f.Fuzz(func(t *testing.T, status int, body string) {
		if emqxVerdict(status, body) != yes || (status == 204 && body == "") {
			return
		}
		var got struct {
			Result    string
			Allow, OK json.RawMessage
		}
		err := json.Unmarshal(formAsJSON([]byte(body)), &got)
		if err != nil || status != 200 || got.Result != "allow" || string(got.Allow) == "false" || string(got.OK) == "false" {
			t.Errorf("%d %s admits the client", status, body)
		}
	})
}

func TestNamesStayTextInRequests(t *testing.T) {
	for contentType, want := range map[string]string{
		"application/json": `{"clientid":"c@192.0.2.1","password":"p","username":"\"\u0026${password}"}` +
			`{"how":"publish 2 1 true","topic":"${qos}"}{"how":"subscribe 1 0 false","topic":"+"}`,
		formType + "; charset=utf-8": `clientid=c%40192.0.2.1&password=p&username=%22%26%24%7Bpassword%7D` +
			`how=publish+2+1+true&topic=%24%7Bqos%7Dhow=subscribe+1+0+false&topic=%2B`,
	} {
		o := emqxOptions()
		o.Body["clientid"] = "${clientid}@${peerhost}${cert_common_name}"
		o.TopicBody["how"] = "${action} ${access} ${qos} ${retain}"
		o.Header = map[string]secret.Value{"content-type": {Text: contentType}}
		var got strings.Builder
		g, _ := openWith(t, o, func(r *http.Request) (int, string) {
			if _, err := io.Copy(&got, r.Body); err != nil || r.Header.Get("Content-Type") != contentType ||
				r.Header.Get("Accept") != "application/json" {
				return 415, ""
			}
			return 204, ""
		})
		c := admit(t, g, `"&${password}`)
		access(acl.NewAuthorizer(nil), broker.AccessRequest{Client: c, Topic: "${qos}", QoS: 1, Retain: true})
		access(acl.NewAuthorizer(nil), broker.AccessRequest{Client: c, Topic: "+", Action: broker.Subscribe})
		if got.String() != want {
			t.Errorf("got  %s\nwant %s", &got, want)
		}
	}
}

func TestWhoDecidesATopic(t *testing.T) {
	file, _ := acl.ParseGrant("file", []byte(`[{"deny":"both","topics":["safe"]},{"allow":"both","topics":["local"]}]`))
	const own = `"acl":[{"permission":"deny","action":"all","topic":"remote"},` +
		`{"permission":"allow","action":"subscribe","topics":["${username}/${clientid}","safe"]}]`
	f := func(field string, asksTopics bool, want string) {
		t.Helper()
		o := emqxOptions()
		if !asksTopics {
			o = ServiceOptions{Protocol: o.Protocol, Body: o.Body}
		}
		g, _ := openWith(t, o, func(r *http.Request) (int, string) {
			if body, _ := io.ReadAll(r.Body); r.URL.Path == "/topic" && !strings.Contains(string(body), "remote") {
				return 200, `{"result":"ignore"}`
			}
			return 200, `{"result":"allow",` + field + `}`
		})
		c := admit(t, g, "ada")
		var got []string
		for _, name := range []string{"safe", "local", "remote", "ada/c", "$SYS/a", "$thing/up", broker.ForwardPrefix + "a"} {
			if access(acl.NewAuthorizer(file), broker.AccessRequest{Client: c, Topic: name, Action: broker.Subscribe}) == broker.Allow {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", field, got, want)
		}
	}
	f(`"is_superuser":false`, true, "remote")
	f(`"is_superuser":false`, false, "local")
	f(`"is_superuser":true`, true, "local remote ada/c $SYS/a $thing/up")
	f(`"is_superuser":true`, false, "local remote ada/c $SYS/a $thing/up")
	for _, value := range []string{`"true"`, `1`, `"1"`, `7`} {
		f(`"is_superuser":`+value, false, "local remote ada/c $SYS/a $thing/up")
	}
	for _, value := range []string{`"false"`, `0`, `"0"`, `""`, `null`, `"TRUE"`, `-1`, `1.0`, `[true]`} {
		f(`"is_superuser":`+value, false, "local")
	}
	many := strings.Repeat(`{"permission":"allow","action":"pub","topic":"remote","qos":"0,1","retain":0},`, 500)
	f(`"acl":[`+many+`{"id":7,"permission":"allow","action":"sub","topic":"eq ada/c","qos":[2,1,0],"retain":true}]`, false, "local ada/c")
	f(own, true, "ada/c")
	f(own, false, "local ada/c")
}

func TestAnswersAboutTopicsAreCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		status := 204
		requests := 0
		g, _ := openWith(t, emqxOptions(), func(*http.Request) (int, string) {
			time.Sleep(time.Millisecond)
			requests++
			return status, ""
		})
		rules := acl.NewAuthorizer(nil)
		admit(t, g, "ada")
		q := broker.AccessRequest{Client: admit(t, g, "ada")}
		f := func(topic string, want broker.Decision, wantRequests int) {
			t.Helper()
			q.Topic = topic
			if got := access(rules, q); got != want || requests != wantRequests {
				t.Fatalf("%s: got decision %d after %d requests, want %d after %d", topic, got, requests, want, wantRequests)
			}
			requests = 0
		}
		f("a", broker.Allow, 3) // with both logins
		status = 403
		f("b", broker.Deny, 1)
		status = 500
		f("b", broker.Deny, 0)
		f("a", broker.Allow, 0)
		if n := testing.AllocsPerRun(10, func() { rules.Access(&q, nil) }); n > 0 || !q.Once {
			t.Errorf("got %v allocations and %+v, want none and Once", n, q)
		}
		time.Sleep(6 * time.Minute)
		f("a", broker.Unavailable, 1)
		status = 204
		f("a", broker.Allow, 1)
		denial, _ := acl.ParseGrant("file", []byte(`[{"deny":"both","topics":["a"]}]`))
		rules.Set(denial, false)
		f("a", broker.Deny, 0)
		q.Recheck = true
		f("a", broker.Deny, 0)
		f("new", broker.Allow, 0)
		q = broker.AccessRequest{Client: q.Client, Action: broker.Receive}
		f("new", broker.Deny, 0)
	})
}

func TestAConnectionHasOneOpenQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := emqxOptions()
		o.Cache = 0
		requests := make(chan bool, 10)
		g, _ := openWith(t, o, func(*http.Request) (int, string) {
			requests <- true
			time.Sleep(time.Second)
			return 204, ""
		})
		rules := acl.NewAuthorizer(nil)
		c := admit(t, g, "ada")
		done := make(chan bool)
		for _, name := range []string{"a", "a", "b"} {
			rules.Access(&broker.AccessRequest{Client: c, Topic: name}, func() { done <- true })
		}
		for range 3 {
			<-done
		}
		for _, name := range []string{"b", "a"} {
			if got := access(rules, broker.AccessRequest{Client: c, Topic: name}); got != broker.Allow || len(requests) != 3 {
				t.Errorf("%s: got decision %d after %d requests, want Allow after 3", name, got, len(requests))
			}
		}
	})
}

func TestAReloadReachesTheClientsOfAService(t *testing.T) {
	got := ""
	g, _ := openWith(t, emqxOptions(), func(r *http.Request) (int, string) {
		got = r.Header.Get("Key")
		return 204, ""
	})
	c := admit(t, g, "ada")
	o := g.now.Load().o
	o.Service.Header = map[string]secret.Value{"Key": {Env: "KEY", Text: "new"}}
	err := g.Use(o)
	access(acl.NewAuthorizer(nil), broker.AccessRequest{Client: c, Topic: "a"})
	if got != "new" || !g.StillValid(c) {
		t.Errorf("got the key %q and %v, want that the client stays, with the new key", got, err)
	}
	o.Service.TopicURL = ""
	o.Service.TopicBody = nil
	if err := g.Use(o); g.StillValid(c) {
		t.Errorf("got %v, want that the client must log in again without topic_url", err)
	}
}
