package control

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// Program is a program that listens on the socket of a data directory.
type Program struct {
	Data    string `json:"data"`
	Config  string `json:"config,omitempty"`  // a broker's configuration file
	Monitor bool   `json:"monitor,omitempty"` // it is a monitor without a broker
}

// Register is a directory with one file for each broker or monitor that a user is running. An empty Register records
// nothing.
type Register string

// RegisterOf returns the Register in the user's cache directory, which it locates through getenv.
func RegisterOf(getenv func(string) string) Register {
	for _, x := range [][2]string{{"XDG_CACHE_HOME", ""}, {"LOCALAPPDATA", ""}, {"HOME", ".cache"}} {
		if dir := getenv(x[0]); filepath.IsAbs(dir) {
			return Register(filepath.Join(dir, x[1], "myelin", "running"))
		}
	}
	return ""
}

// Add registers p, whose socket must be open, and returns a function that unregisters it. It also removes entries whose
// sockets no longer exist.
func (r Register) Add(p Program) (remove func(), err error) {
	remove = func() {}
	if p.Data, err = filepath.Abs(p.Data); err == nil && p.Config != "" {
		p.Config, err = filepath.Abs(p.Config)
	}
	if err != nil || r == "" {
		return remove, err
	}
	if below, err := filepath.Rel(p.Data, string(r)); err == nil && filepath.IsLocal(below) {
		return remove, nil // the home of a service is its data directory
	}
	for file, old := range r.notes() {
		if _, err := os.Lstat(filepath.Join(old.Data, SocketName)); errors.Is(err, fs.ErrNotExist) {
			_ = os.Remove(file) // if it stays, Running skips it
		}
	}
	text, err := json.Marshal(p)
	if err = errors.Join(err, os.MkdirAll(string(r), 0o700)); err != nil {
		return remove, err
	}
	file := filepath.Join(string(r), fmt.Sprintf("%.8x", sha256.Sum256([]byte(p.Data))))
	return func() { _ = os.Remove(file) }, os.WriteFile(file, text, 0o600)
}

// Running returns the registered programs whose sockets accept a connection.
func (r Register) Running(ctx context.Context) (all []Program) {
	for _, p := range r.notes() {
		if Answers(ctx, p.Data) {
			all = append(all, p)
		}
	}
	return all
}

// notes yields the file name and content of each readable entry.
func (r Register) notes() iter.Seq2[string, Program] {
	return func(yield func(string, Program) bool) {
		entries, _ := os.ReadDir(string(r)) // without the folder there are none
		for _, e := range entries {
			var p Program
			file := filepath.Join(string(r), e.Name())
			if text, err := readable.File(file, 64<<10); err == nil && json.Unmarshal(text, &p) == nil && !yield(file, p) {
				return
			}
		}
	}
}

// Answers reports whether this user can reach a program through the socket of a data directory.
func Answers(ctx context.Context, dir string) bool {
	c, err := Dial(ctx, dir)
	if err == nil {
		_ = c.Close() // nothing was sent
	}
	return err == nil
}
