package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// TestRedrawn checks that the last answer stays while the broker is away, that a refusal ends the command, and that an
// interrupt is not an error.
func TestRedrawn(t *testing.T) {
	refusal := api.Problem{Status: 401, Detail: "this wants a token"}
	gone := errors.New("nobody there")
	for name, x := range map[string]struct {
		answers []any
		want    string // the line below the header, and the error in the header
		err     error
	}{
		"it changes":      {[]any{"a", "b", "c"}, "a|b|c", nil},
		"it is restarted": {[]any{"a", gone, gone, "b"}, "a|a: nobody there|a: nobody there|b", nil},
		"never there":     {[]any{gone}, "", gone},
		"refused":         {[]any{"a", refusal}, "a", refusal},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var out bytes.Buffer
			w := answerWatcher{out: &out, every: time.Second, ask: func(_ context.Context, to io.Writer) error {
				a := x.answers[0]
				if x.answers = x.answers[1:]; len(x.answers) == 0 {
					time.AfterFunc(time.Second/2, cancel)
				}
				if err, ok := a.(error); ok {
					return err
				}
				_, err := fmt.Fprintf(to, "%s\n", a)
				return err
			}}
			if err := w.run(ctx); !errors.Is(err, x.err) {
				t.Errorf("%s: %v, want %v", name, err, x.err)
			}
			var got []string
			for _, answer := range strings.Split(strings.TrimSuffix(out.String(), "\n\n"), "\n\n") {
				head, body, _ := strings.Cut(answer, "\n")
				if _, fault, _ := strings.Cut(head, "every 1s"); fault != "" {
					body += ":" + strings.TrimPrefix(fault, " ")
				}
				got = append(got, body)
			}
			if s := strings.Join(got, "|"); s != x.want {
				t.Errorf("%s: %s, want %s", name, s, x.want)
			}
		})
	}
}

// TestRedrawnScreen checks that the output fits the width and height of the screen.
func TestRedrawnScreen(t *testing.T) {
	var out bytes.Buffer
	w := answerWatcher{out: &out, size: func() (int, int) { return 10, 3 }}
	if err := w.put([]string{"123456789", "1234567890", "c", "d"}); err != nil {
		t.Fatal(err)
	}
	if got, want := out.String(), "\x1b[H123456789\x1b[K\r\n12345678…\x1b[K\r\nand 2 mo…\x1b[K\x1b[J"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
