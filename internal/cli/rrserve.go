package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
)

// maxAnswer is the maximum output of the --serve command for one request, in bytes.
const maxAnswer = 16 << 20

// answer subscribes to requests and responds to them. It runs until the command is interrupted or the client is closed.
func (x *rr) answer(ctx context.Context, f *clientFlags) error {
	if _, err := parseFilter(x.message.Topic); err != nil {
		return misuse("for example -t 'calc/+'", "--topic: %v", err)
	}
	o, err := f.options()
	if err != nil {
		return err
	}
	c, err := f.connect(ctx, o)
	if err != nil {
		return err
	}
	err = c.Respond(ctx, client.Filter(x.message.Topic, x.message.QoS), func(m *client.Received) *client.Message {
		if x.echo {
			return &client.Message{Payload: m.Payload, QoS: m.QoS, ContentType: m.ContentType, PayloadFormat: m.PayloadFormat}
		}
		out, err := x.runCommand(ctx, f, m)
		if err != nil {
			f.warn("no response to a request to %s: %v", show.Clean(m.Topic), err)
			return nil
		}
		return &client.Message{Payload: out, QoS: m.QoS}
	})
	if err == nil {
		fmt.Fprintf(f.messages, "myelin: answering requests to %s\n", x.message.Topic)
		select {
		case <-c.Done():
			err = whyClosed(c)
			if h, ok := errors.AsType[*hinted](failed(err)); ok && h.code == exitLost && !f.reconnect {
				err = withCode(exitLost, err, h.hint+"; with --reconnect, rr reconnects and continues")
			}
		case <-ctx.Done(): // a signal is the normal end
		}
	}
	_ = f.disconnect(c) // the command has succeeded in any case
	return err
}

// runCommand returns the output of the command for a request.
func (x *rr) runCommand(ctx context.Context, f *clientFlags, m *client.Received) ([]byte, error) {
	ctx, cancel := within(ctx, x.wait)
	defer cancel()
	name, args := shell(x.command)
	out := &limitedBuffer{most: maxAnswer}
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin = bytes.NewReader(m.Payload)
	cmd.Stdout = out
	cmd.Stderr = f.messages
	cmd.Env = commandEnv(f.process.Env, m)
	cmd.WaitDelay = time.Second // for children in other process groups that keep the pipes open
	endWithChildren(cmd)
	err := cmd.Run()
	switch {
	case context.Cause(ctx) == errTimeUp:
		return nil, fmt.Errorf("the command took longer than %s", x.wait)
	case out.full:
		return nil, errAnswerTooLong
	case err != nil:
		return nil, fmt.Errorf("run the command: %w", err)
	}
	return bytes.TrimSuffix(out.b.Bytes(), []byte("\n")), nil
}

// shell returns the arguments that run a command in the system's shell.
func shell(command string) (name string, args []string) {
	if runtime.GOOS == "windows" {
		return "cmd", []string{"/C", command}
	}
	return "/bin/sh", []string{"-c", command}
}

// commandEnv returns the environment for the --serve command. It removes the MYELIN_ variables from env, because they
// may hold a password, and sets REQUEST_ variables that describe the request m.
func commandEnv(env []string, m *client.Received) []string {
	all := slices.DeleteFunc(slices.Clone(env), func(e string) bool {
		return strings.HasPrefix(e, envPrefix) || strings.HasPrefix(e, "REQUEST_")
	})
	return append(all, "REQUEST_TOPIC="+m.Topic, "REQUEST_CONTENT_TYPE="+m.ContentType, fmt.Sprintf("REQUEST_QOS=%d", m.QoS))
}

var errAnswerTooLong = errors.New("the command printed more than 16 MiB")

// limitedBuffer is a buffer whose Write fails above its limit.
type limitedBuffer struct {
	b    bytes.Buffer
	most int
	full bool
}

func (l *limitedBuffer) Write(p []byte) (int, error) {
	if l.b.Len()+len(p) > l.most {
		l.full = true
		return 0, errAnswerTooLong
	}
	return l.b.Write(p)
}
