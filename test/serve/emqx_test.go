package serve

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// emqxService lets each user use the topics below its name.
type emqxService struct {
	topicStatus atomic.Int64 // if not 0, the whole answer about a topic
	topics      atomic.Int64
}

func (x *emqxService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q struct{ Username, Password, Topic, Action string }
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	if d.Decode(&q) != nil || r.Header.Get("X-Secret") != "s3cret" {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	results := map[bool]string{true: "allow", false: "deny"}
	if r.URL.Path == "/login" {
		fmt.Fprintf(w, `{"result": %q}`, results[q.Password == "s3cret"])
		return
	}
	x.topics.Add(1)
	if status := x.topicStatus.Load(); status != 0 {
		w.WriteHeader(int(status))
		return
	}
	fmt.Fprintf(w, `{"result": %q}`, results[strings.HasPrefix(q.Topic, q.Username+"/")])
}

// start serves until the test ends, and returns the configuration. It ends within section auth_http.
func (x *emqxService) start(t testing.TB) string {
	server := httptest.NewServer(x)
	t.Cleanup(server.Close)
	return fmt.Sprintf(`
auth_http:
  protocol: emqx
  url: %s/login?key=s3cret
  body: {username: "${username}", password: "${password}"}
  topic_url: %[1]s/topic?key=s3cret
  topic_body: {username: "${username}", topic: "${topic}", action: "${action}"}
  header: {X-Secret: {file: secret}}
`, server.URL)
}

func emqxLogin(user, clientID string) packet.Connect {
	return packet.Connect{
		ClientID: clientID, Username: user, HasUsername: true, Password: []byte("s3cret"), HasPassword: true, SessionExpiry: 3600,
	}
}

type emqxSite struct {
	rightsSite
	service emqxService
}

func TestAServiceForEMQX(t *testing.T) {
	onBothSites(t, func(t *testing.T, size int) {
		s := &emqxSite{rightsSite: rightsSite{site: newSite(t, size), dir: t.TempDir()}}
		s.write("secret", "s3cret\r\n")
		s.write("rules.yaml", `rules: [{deny: both, topics: [ada/safe]}, {allow: both, topics: ["#"]}]`)
		s.write("myelin.yaml", s.service.start(t)+"  cache: 0\n  timeout: 1m\n"+
			"authentication: {methods: [password_file, http]}\nauthorization: {policy: rules.yaml}")
		for _, n := range s.nodes {
			n.file = filepath.Join(s.dir, "myelin.yaml")
			n.flags = slices.DeleteFunc(n.flags, func(f config.Flag) bool { return f.Name == "authentication-methods" })
		}
		s.passwd(password("watcher"))
		s.restart()
		defer s.stop()
		s.theServiceDecides()
		s.aFailureKeepsTheWill()
		s.aFailureKeepsTheQueue()
	})
}

// login connects ada to the last node, or with first to the first one.
func (s *emqxSite) login(first bool, clientID string, will *packet.Will, want packet.Reason) *raw.Conn {
	s.t.Helper()
	c, err := s.openConn(map[bool]int{false: len(s.nodes) - 1}[first], nil)
	must(err)
	k := emqxLogin("ada", clientID)
	k.Will = will
	must(c.Handshake(s.ctx, k))
	if c.Connack.Code != want {
		s.t.Fatalf("%s: got %v, want %v", clientID, c.Connack.Code, want)
	}
	return c
}

func (s *emqxSite) says(operation string, v values, want string) {
	s.t.Helper()
	var answer json.RawMessage
	wait.Until(s.t, fmt.Sprint(operation, " ", v, " says ", want), func() bool { // the node that answers may lag
		must(s.ask(operation, v, &answer))
		return strings.Contains(string(answer), want)
	})
	if shown := string(answer) + s.nodes[len(s.nodes)-1].log.String(); strings.Contains(shown, "s3cret") {
		s.t.Errorf("a secret is shown: %s", shown)
	}
}

func (s *emqxSite) theServiceDecides() {
	c := s.login(false, "phone", nil, packet.Success)
	_, err := c.Subscribe(s.ctx, 1, "ada/in", "$share/g/ada/jobs")
	must(err)
	denied := func(filter string) {
		if _, err := c.Subscribe(s.ctx, 1, filter); err == nil || !strings.Contains(err.Error(), "SUBACK: Not authorized") {
			s.t.Errorf("%s: got %v, want a denial", filter, err)
		}
	}
	denied("bob/in")
	denied("ada/safe")
	must(c.Publish(s.ctx, &packet.Message{Topic: "ada/in", Payload: []byte("x"), QoS: 1}))
	_, err = c.Expect(s.ctx, "x")
	must(err)
	s.says("why", values{"client": "phone", "topic": "bob/in"}, "/topic (status 200, result deny)")
	var why struct{ Gets string }
	must(s.ask("why", values{"client": "phone", "topic": "ada/in"}, &why))
	if why.Gets != "yes" && why.Gets != "unknown" { // the acknowledgement may still be on its way
		s.t.Errorf("why says %q about an allowed subscription", why.Gets)
	}
	s.says("explain", values{"client": "phone", "action": "publish", "topic": "bob/in"}, `/topic decides"`)
	for user, want := range map[string]bool{"bob": true, "watcher": false} {
		var e api.Explanation
		must(s.ask("explain", values{"user": user, "action": "publish", "topic": "a"}, &e))
		if e.ServiceDecides != want || e.Allowed == want {
			s.t.Errorf("%s: got %+v, want that the service decides: %t", user, e, want)
		}
	}
	if n := s.service.topics.Load(); n != 4 {
		s.t.Errorf("got %d questions about topics, want 4", n)
	}
	s.service.topicStatus.Store(http.StatusForbidden)
	denied("ada/more")
	s.service.topicStatus.Store(0)
	c.Close(s.ctx)
}

func (s *emqxSite) aFailureKeepsTheWill() {
	c := s.login(false, "lamp", &packet.Will{Message: packet.Message{Topic: "ada/will", QoS: 1}}, packet.Success)
	s.service.topicStatus.Store(http.StatusInternalServerError)
	defer s.service.topicStatus.Store(0)
	wills := make(chan bool, 1)
	watcher := s.dial(0, "watcher", client.Options{})
	_, err := watcher.Subscribe(s.ctx, func(*client.Received) { wills <- true }, client.Filter("ada/will", 1))
	must(err)
	s.reload()
	code, _, err := c.TryPublish(s.ctx, &packet.Message{Topic: "ada/out", QoS: 1})
	if err == nil || !strings.Contains(err.Error(), "0x89") {
		s.t.Fatalf("got %v and %v, want no acknowledgement, and the end of the connection with 0x89", code, err)
	}
	c.Abort()
	select {
	case <-wills:
	case <-s.ctx.Done():
		s.t.Fatal("the will is lost")
	}
	s.await("/topic failed: status 500", s.nodes...)
	s.says("why", values{"client": "lamp"}, "/topic failed: status 500")
	s.says("why", values{"client": "lamp", "topic": "ada/out"}, `"hint":"access cannot be checked now`)
}

func (s *emqxSite) aFailureKeepsTheQueue() {
	c := s.login(false, "sleeper", nil, packet.Success)
	s.subscribe(c, "ada/queue")
	c.Close(s.ctx)
	s.stop()
	s.restart()
	s.publish("ada/queue", 1)
	for _, status := range []int64{http.StatusNotFound, http.StatusUnauthorized} {
		s.service.topicStatus.Store(status)
		s.login(true, "sleeper", nil, packet.ServerUnavailable).Abort()
	}
	s.says("why", values{"client": "sleeper"}, "status 401")
	s.service.topicStatus.Store(0)
	_, err := s.login(true, "sleeper", nil, packet.Success).Expect(s.ctx, "ada/queue")
	must(err)
}
