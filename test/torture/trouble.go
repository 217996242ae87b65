package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// trouble is an additional problem between two kills. It must not cause the loss of a message or a session.
type trouble uint8

const (
	noTrouble    trouble = iota
	clockIsSet           // back and ahead, by hours
	fewFiles             // strangers take all file descriptors that a low limit leaves
	faultyReload         // the configuration is read again, and has a fault
	asyncCommits         // acknowledgements do not wait for the disk
	troubles
)

// fileLimit leaves room for the clients of a run and a few other connections. strangers exceeds that room.
const (
	fileLimit = 256
	strangers = 150
)

// The configuration of the broker, and one that would drop messages if any of it took effect.
const (
	goodConfig  = "queue:\n  max_messages: 0\n  max_bytes: 0\n" + trackConfig
	trackConfig = "messages:\n  - {topics: ['" + commandTopics + "'], track: true}\noutcomes:\n  max_size: 1GiB\n" +
		"  keep: 8760h\n" // the clock jumps by more than the default
	faultConfig = "queue:\n  max_messages: 1\n  max_bytes: 100\n  policy: drop_new\nlimits:\n  max_conections: 1\n"
)

// configName is the configuration file of a broker that keeps everything in dir.
func configName(dir string) string { return filepath.Join(dir, "myelin.yaml") }

// prepare changes how the broker is started for its next life.
func (t *torture) prepare() {
	p := t.program
	p.argv[0] = p.path
	p.env = nil
	p.files = 0
	t.trouble = noTrouble
	if t.o.mosquitto {
		return
	}
	switch t.trouble = trouble(t.rng.IntN(int(troubles))); t.trouble {
	case clockIsSet:
		p.argv[0] = p.path + "-clockjump"
		at := func() time.Duration { return time.Duration(t.rng.Int64N(int64(t.o.longest))) }
		by := time.Duration(1+t.rng.IntN(100)) * time.Hour
		p.env = []string{fmt.Sprintf("CLOCK_JUMPS=%v:%v,%v:%v", at(), by, at(), -2*by)}
	case fewFiles:
		p.files = fileLimit
	case asyncCommits:
		p.env = []string{"MYELIN_DURABILITY=async"}
	}
	t.suffered[t.trouble]++
}

// clearTrouble undoes prepare.
func (t *torture) clearTrouble() {
	t.suffered[t.trouble]--
	t.trouble = noTrouble
	t.program.argv[0] = t.program.path
	t.program.env = nil
	t.program.files = 0
}

// applyTrouble applies the chosen trouble to the running broker for a while.
func (t *torture) applyTrouble(ctx context.Context, running *process, life time.Duration) error {
	switch t.trouble {
	case fewFiles:
		t.crowd(ctx, life)
		return ctx.Err()
	case faultyReload:
		if err := os.WriteFile(configName(t.program.dir), []byte(faultConfig), 0o600); err != nil {
			return err
		}
		if err := running.cmd.Process.Signal(syscall.SIGHUP); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return fmt.Errorf("reload the configuration: %w", err)
		}
		if !pause(ctx, life) {
			return errors.New("interrupted")
		}
		return os.WriteFile(configName(t.program.dir), []byte(goodConfig), 0o600)
	}
	if !pause(ctx, life) {
		return errors.New("interrupted")
	}
	return nil
}

// crowd connects strangers for a while.
func (t *torture) crowd(ctx context.Context, life time.Duration) {
	t.w.change(func() { t.w.crowded = true })
	ctx, cancel := context.WithTimeout(ctx, life)
	defer cancel()
	var all sync.WaitGroup
	for i := range strangers {
		all.Go(func() {
			l, _, err := open(ctx, t.w.addr, &packet.Connect{Version: packet.V5, ClientID: fmt.Sprint("stranger", i), CleanStart: true})
			if err == nil { // else there is no room for it
				<-ctx.Done()
				l.close()
			}
		})
	}
	all.Wait()
}
