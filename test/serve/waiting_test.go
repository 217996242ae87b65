package serve

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/port"
)

func TestAWaitingNodeAnswers(t *testing.T) {
	t.Parallel()
	var join [2]string
	for i := range join {
		var err error
		if join[i], err = port.Free(); err != nil {
			t.Fatal(err)
		}
	}
	n := &testNode{t: t, dir: t.TempDir()}
	env := []string(nil)
	hear := func(...string) {}
	if runtime.GOOS == "linux" {
		env, hear = listenAsSystemd(t)
	}
	defer background.Start(t.Context(), func(ctx context.Context) {
		err := run(ctx, &n.log, env, "--data", n.dir, "--listen", "tcp://127.0.0.1:0", "--http-listen", "127.0.0.1:0",
			"--tls-authority", "true", "--http-authority", "true", // its keys are in the cluster
			"--cluster-name", "alone", "--cluster-listen", join[0], "--join", join[0]+","+join[1])
		if err != nil {
			t.Error(err)
		}
	})()
	waits := "waiting for " + join[1] + ": found no cluster"
	hear("STATUS="+waits, "EXTEND_TIMEOUT_USEC=")
	n.shows("cluster", nil, `{"name":"`+join[1]+`","here":false,"role":"","state":"unreachable"`)
	n.shows("cluster", nil, `{"name":"alone","here":true,"role":"","state":"not ready"`)
	_, err := n.ctl("clients", nil)
	if p, _ := errors.AsType[api.Problem](err); p.Status != http.StatusServiceUnavailable || !strings.Contains(p.Detail, join[1]) {
		t.Errorf("ctl client list: got %v, want 503 and the missing node", err)
	}

	page := n.log.await(t, `url=(https://\S+)`)
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	for _, x := range []struct {
		path, token string
		status      int
		want        string
	}{
		{"/healthz", "", 200, "ok"},
		{"/healthz", "stored", 200, "ok"},
		{"/readyz", "", 503, join[1]},
		{"/metrics", "", 200, "myelin_cluster_available 0\n"},
		{"/api/v1/cluster", "", 401, "a token is required"},
		{"/api/v1/cluster", "stored", 503, "cannot check the token"},
	} {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, page+x.path, nil)
		if x.token != "" {
			r.Header.Set("Authorization", "Bearer "+x.token)
		}
		answer, err := web.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		got, _ := io.ReadAll(answer.Body)
		if answer.Body.Close() != nil || answer.StatusCode != x.status || !strings.Contains(string(got), x.want) {
			t.Errorf("%s with token %q answers %d %s, want %d %s", x.path, x.token, answer.StatusCode, got, x.status, x.want)
		}
	}
}
