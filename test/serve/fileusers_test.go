package serve

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/port"
)

func TestAUserOfThePasswordFileHasStoredRoles(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	defer s.stop()
	s.nodes[0].set("identity-enabled", "true")
	s.nodes[0].set("identity-plain", "marked")
	s.passwd(password("henry"), password("other"))
	s.start()
	s.ctl("role-set", values{"role": "all", "rules": `[{allow: both, topics: ["#"]}]`})
	s.ctl("user-set", values{"user": "henry", "role": []string{"all"}})
	s.absent("henry", "h")
	export, err := s.at(0).ctl("access-export", values{"secrets": true})
	must(err)
	s.at(0).shows("access-import", values{"file": export}, `"changed":0`)
	s.stop()
	s.start()
	s.send(s.login("henry", "secret"), "to/h", "hello", false)

	narrower := `[{"allow": "both", "topics": ["x"]}]`
	s.at(0).shows("role-set", values{"role": "all", "rules": narrower, "dry_run": true}, `"ending":1,"waiting":`)
	s.at(0).shows("access-import", values{"file": `{"role": "all", "rules": ` + narrower + "}", "dry_run": true}, `"ending":1,"waiting":`)
	for _, name := range []string{"user-password", "user-remove"} {
		if _, err := s.at(0).ctl(name, values{"user": "henry"}); !strings.Contains(fmt.Sprint(err), "belongs to") {
			t.Errorf("%s: got %v, want that the user belongs to the file", name, err)
		}
	}
	s.passwd(auth.Change{User: "henry", Delete: true})
	s.reload()
	s.awaitEnd("h")
	if s.login("henry", "secret") != nil {
		t.Error("a user that the file has deleted can log in")
	}
}

func TestARightPasswordIsNotCalledWrong(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	defer s.stop()
	s.nodes[0].set("identity-enabled", "true")
	s.passwd(password("other"))
	s.start()
	s.ctl("user-add", values{"user": "lamp", "password": "secret", "client_id": "only-this"})
	if s.login("lamp", "secret") != nil {
		t.Fatal("the user can connect with another client identifier")
	}
	s.at(0).shows("device", values{"device": "lamp"}, "credentials are valid")
}

func TestReadersSeeNoDeniedTopics(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	defer s.stop()
	address, err := port.Free()
	must(err)
	s.nodes[0].set("http-listen", address)
	s.nodes[0].set("identity-enabled", "true")
	s.passwd(password("other"))
	s.start()
	s.ctl("user-add", values{"user": "lamp", "password": "secret"})
	s.ctl("user-add", values{"user": "door", "password": "secret"})
	m := client.Message{Topic: "forbidden/topic", QoS: 1}
	_, denied := s.dial(0, "lamp", client.Options{ClientID: "lamp"}).Publish(s.ctx, &m)
	_, refused := dialPatiently(s.ctx, s.nodes[0].url, client.Options{
		ClientID: "door", Username: "door", Password: []byte("secret"), Will: &packet.Will{Message: m}, NoReconnect: true,
	})
	if denied == nil || refused == nil {
		t.Fatalf("got %v and %v, want two denials", denied, refused)
	}
	var created struct{ Token string }
	must(api.Local(s.dataOf(0)).Call(s.ctx, operation("token-add"), values{"name": "r", "role": "read"}, &created))
	reader := api.Remote("http://"+address, created.Token, &http.Transport{DisableKeepAlives: true})
	s.at(0).shows("device-list", nil, m.Topic)
	for _, id := range []string{"lamp", "door"} {
		for name, v := range map[string]values{
			"trouble": nil, "ends": nil, "device-list": nil, "topics": nil, "client": {"client_id": id}, "device": {"device": id},
			"device-activity": {"device": id},
		} {
			var answer strings.Builder
			err := reader.Copy(s.ctx, operation(name), v, &answer)
			isHidden := id == "door" && api.ProblemOf(err).Status == http.StatusNotFound // it has never connected
			if (err != nil && !isHidden) || strings.Contains(answer.String(), "forbidden") {
				t.Errorf("%s %v: got %s and %v, want an answer without the denied topic", name, v, &answer, err)
			}
		}
	}
}
