package cli

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// TestInterruptedTap checks that it is no error to interrupt a tap.
func TestInterruptedTap(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		interrupt()
		<-r.Context().Done()
	}))
	defer s.Close()
	o, _ := api.Find(part.Operations(someParts()), "tap")
	if err := call(ctx, api.Remote(s.URL, "", new(http.Transport)), o, nil, printer{out: io.Discard}, io.Discard); err != nil {
		t.Error(err)
	}
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestLostPasswordsAreExplained(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"stored": true, "passwords": [{"user": "lamp", "password": "secret"}]}`)
	}))
	defer s.Close()
	o, _ := api.Find(part.Operations(someParts()), "access-import")
	caller := api.Remote(s.URL, "", new(http.Transport))
	for _, asJSON := range []bool{false, true} {
		err := call(t.Context(), caller, o, map[string]any{"file": "user"}, printer{out: fullDisk{}, json: asJSON}, io.Discard)
		got, ok := errors.AsType[*hinted](CtlFailed(err))
		if !ok || !strings.Contains(got.Error(), "the command ran") || !strings.Contains(got.hint, "ctl user password") {
			t.Errorf("got %#v, want an error that says how to get new passwords", err)
		}
	}
}
