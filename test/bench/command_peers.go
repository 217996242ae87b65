//go:build linux

package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// natsServer is built in the version that Myelin embeds.
const natsServer = "github.com/nats-io/nats-server/v2"

// frontPeers are the brokers in the README's table.
var frontPeers = []string{"flashmq", "mosquitto"}

var errNoSuchPeer = errors.New("the brokers are myelin, flashmq, earlier, mosquitto, nats, mochi and forwarder")

// find returns Myelin and its peers, some of which it builds in dir. A missing peer is left out with a comment, unless
// the documents need it.
func find(ctx context.Context, o options, dir string, env *Env) ([]Broker, error) {
	path, err := findProgram(o.myelin)
	if err != nil {
		return nil, fmt.Errorf("find myelin: %w", err)
	}
	brokers := []Broker{Myelin(path)}
	for _, name := range o.brokers {
		if name == "myelin" {
			continue
		}
		isNamed := name == "flashmq" && o.flashMQ != ""
		isPublished := o.write && slices.Contains(frontPeers, name)
		switch b, err := peer(ctx, name, o, filepath.Join(dir, name)); {
		case err == nil:
			brokers = append(brokers, b)
		case errors.Is(err, errNoSuchPeer), isNamed, isPublished:
			return nil, fmt.Errorf("find %s: %w", name, err)
		default:
			env.Comments = append(env.Comments, fmt.Sprintf("Left out: %s (%v).", name, err))
		}
	}
	return brokers, nil
}

// peer finds a peer, or builds it at path.
func peer(ctx context.Context, name string, o options, path string) (_ Broker, err error) {
	var broker func(path string) Broker
	switch name {
	case "flashmq":
		broker = FlashMQ
		path, err = findProgram(cmp.Or(o.flashMQ, name))
	case "mosquitto":
		broker = Mosquitto
		if path, err = findProgram(cmp.Or(o.mosquitto, name)); err != nil && o.mosquitto == "" {
			path, err = findProgram("/usr/sbin/mosquitto") // on Debian, only root has this directory in its PATH
		}
	case "earlier":
		broker = func(path string) Broker { return EarlierMyelin(path, o.earlier) }
		path, err = buildCommit(ctx, o.earlier, path)
	case "nats":
		broker = NATS
		path, err = build(ctx, ".", natsServer, path)
	case "mochi":
		broker = Mochi
		path, err = build(ctx, "test/bench/mochi", ".", path)
	case "forwarder":
		broker = Forwarder
		path, err = build(ctx, ".", "./test/bench/forwarder", path)
	default:
		err = errNoSuchPeer
	}
	if err != nil {
		return Broker{}, err
	}
	return broker(path), nil
}

// findProgram returns the absolute path of a program.
func findProgram(name string) (string, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return "", err
	}
	return filepath.Abs(path)
}

// buildCommit builds Myelin from a commit of the repository at path.
func buildCommit(ctx context.Context, commit, path string) (string, error) {
	source := path + "-source"
	archive := path + ".tar"
	if err := os.Mkdir(source, 0o700); err != nil {
		return "", err
	}
	if err := execute(ctx, ".", "git", "archive", "--output", archive, "--end-of-options", commit); err != nil {
		return "", err
	}
	if err := execute(ctx, source, "tar", "-xf", archive); err != nil {
		return "", err
	}
	return build(ctx, source, "./cmd/myelin", path)
}

// build builds a package of the module in dir at path, like `make build`. Go's cache makes the second time quick.
func build(ctx context.Context, dir, pkg, path string) (string, error) {
	return path, execute(ctx, dir, "env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", path, pkg)
}

// execute runs a command in dir. An error has the last line of its output.
func execute(ctx context.Context, dir string, argv ...string) error {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		said := strings.TrimSpace(string(out))
		return fmt.Errorf("%w: %s", err, said[strings.LastIndexByte(said, '\n')+1:])
	}
	return nil
}
