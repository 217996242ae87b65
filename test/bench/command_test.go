//go:build linux

package bench

import (
	"context"
	"strings"
	"testing"
)

func TestBadFlags(t *testing.T) {
	for _, c := range []struct {
		args string
		want string
	}{
		{"-run (", "read -run"},
		{"-run nothinglikethis", "no load matches"},
		{"-seconds 0", "-seconds has to be"},
		{"-rounds 0", "-rounds between"},
		{"more", `unexpected argument "more"`},
		{"-write -run p2p", "-write needs all loads"},
		{"-brokers other -myelin /bin/true", "the brokers are"},
		{"-flashmq /nonexistent/flashmq -myelin /bin/true", "find flashmq"},
		{"-write -brokers mosquitto -mosquitto /nonexistent/mosquitto -myelin /bin/true", "find mosquitto"},
		{"-myelin /nonexistent/myelin", "find myelin"},
		{"-clusters 2 -myelin /bin/true", "takes 1, 3 to 9"},
		{"-devices 2", "-devices has to be"},
		{"-devices 600 -long", "-devices works only with"},
		{"-storm 10 -long", "-storm takes"},
		{"-storm 10 -write", "-storm takes"},
		{"-loops -long", "-loops does not work with"},
		{"-rest -long", "-rest works only with"},
		{"-synced -1", "-synced takes"},
		{"-synced 10 -long", "-synced takes"},
		{"-synced 10 -rabbitmq=", "-synced needs the path"},
		{"-synced 10 -rabbitmq /nonexistent/rabbitmq -myelin /bin/true", "find rabbitmq"},
		{"-nosuchflag", "not defined"},
	} {
		var out, errs strings.Builder
		err := Command(context.Background(), strings.Fields(c.args), &out, &errs)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got error %v, want one with %q", c.args, err, c.want)
		}
	}
}

func TestList(t *testing.T) {
	var out, errs strings.Builder
	if err := Command(context.Background(), []string{"-list", "-run", "^durable"}, &out, &errs); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(out.String(), "\n"); n != 2 || !strings.HasPrefix(out.String(), "durable ") {
		t.Errorf("got %q", out.String())
	}
}
