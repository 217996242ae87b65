package mesh

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// roster is a node's persistent list of the members and their addresses. Raft stores only the members' IDs. With the
// addresses, any majority can reconnect after a restart, regardless of Options.Join.
type roster struct {
	path   string
	damage error // why the file was not used
	isNew  bool  // the file did not show that the node has joined before

	saving sync.Mutex
	saved  []byte // the content of the file

	mu    sync.Mutex
	state rosterState
}

type rosterState struct {
	Name    string            `json:"name"`
	LogID   string            `json:"log_id"`
	Nodes   map[string]node   `json:"nodes"`             // by ID; replaced, never changed
	Removed map[string]string `json:"removed,omitempty"` // names by ID; replaced, never changed
	// Generation is the number of nodes with this name that were removed before this one joined.
	Generation int `json:"generation,omitempty"`
}

type node struct {
	Name    string `json:"name"`
	Address string `json:"address,omitempty"`
}

func loadRoster(dir, name string) (*roster, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the directory of the log: %w", err)
	}
	r, err := readRoster(dir)
	if err != nil {
		return nil, err
	}
	atomicfile.RemoveLeftovers(r.path)
	r.isNew = r.state.LogID == ""
	if r.state.Name = cmp.Or(r.state.Name, name); r.state.Name != name {
		return nil, fmt.Errorf("%s belongs to node %q, but this node is named %q", dir, r.state.Name, name)
	}
	return r, nil
}

// readRoster reads the roster in dir. If the roster is missing or damaged, it returns an empty one.
func readRoster(dir string) (r *roster, err error) {
	r = &roster{path: filepath.Join(dir, "members.json")}
	if r.saved, err = readable.File(r.path, readable.MaxList); err == nil {
		err = unseal(r.saved, &r.state)
	}
	if _, huge := errors.AsType[readable.TooLarge](err); huge || store.IsObstacle(err) {
		return nil, fmt.Errorf("read %s: %w", r.path, readable.Cause(err))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.state = rosterState{}
		r.damage = &fileError{path: r.path, err: readable.Cause(err)}
	}
	return r, nil
}

func (r *roster) get() rosterState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state
}

func (r *roster) setNodes(nodes map[string]node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Nodes = nodes
}

func (r *roster) addRemoved(names map[string]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(names) > 0 {
		all := maps.Clone(names)
		maps.Copy(all, r.state.Removed)
		r.state.Removed = all
	}
}

// removedNamesakes returns how many nodes with the name of this node were removed.
func (s rosterState) removedNamesakes() (n int) {
	for _, name := range s.Removed {
		if name == s.Name {
			n++
		}
	}
	return n
}

// succeedNamesakes sets this node's generation to the number of removed nodes that had the same name. The node then
// counts as a new member instead of a removed one.
func (r *roster) succeedNamesakes() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Generation = r.state.removedNamesakes()
}

func (r *roster) setLogID(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.LogID = id
}

// save writes the file if its content has changed.
func (r *roster) save() error {
	r.saving.Lock()
	defer r.saving.Unlock()
	content, err := seal(r.get())
	if err != nil || bytes.Equal(content, r.saved) {
		return err
	}
	err = atomicfile.Write(r.path, content)
	if err != nil {
		return fmt.Errorf("save the members of the cluster: %w", err)
	}
	r.saved = content
	return nil
}
