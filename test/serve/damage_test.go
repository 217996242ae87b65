package serve

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/observe/trends"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/need"
)

// Files of a data directory.
const tokensName, loginsName, figuresName = "tokens", "login.key", "figures.db"

// image has the files of a data directory, by their paths in it.
type image map[string][]byte

// takeImage copies a directory. If its broker runs and is idle, the copy is what a kill would leave.
func takeImage(t *testing.T, dir string) image {
	for {
		all := image{}
		err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
			if err == nil && e.Type().IsRegular() && name != "reserve" {
				all[name], err = os.ReadFile(filepath.Join(dir, name))
			}
			return err
		})
		for name, content := range all { // a log has its full size from the beginning
			if used := len(bytes.TrimRight(content, "\x00")); strings.HasSuffix(name, ".log") {
				all[name] = content[:min(len(content), used+100)]
			}
		}
		if again, _ := os.ReadFile(filepath.Join(dir, "synced")); err == nil && bytes.Equal(again, all["synced"]) && all.opens(t) {
			return all
		}
	}
}

// opens reports whether the store is whole. It is not if the broker has written while it was copied.
func (m image) opens(t *testing.T) bool {
	v, err := disk.OpenView(m.write(t), nil)
	if err != nil {
		return false
	}
	defer v.Close()
	return v.Damage() == nil
}

func (m image) write(t *testing.T) (dir string) {
	dir, err := os.MkdirTemp("", "damage") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	for name, content := range m {
		name = filepath.Join(dir, name)
		os.MkdirAll(filepath.Dir(name), 0o700)
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// house is a broker with all that a data directory can hold.
type house struct {
	testNode
	url   string
	ended chan error
}

func startHouse(t *testing.T, dir string) (*house, error) {
	h := &house{testNode: testNode{t: t, dir: dir}, ended: make(chan error, 1)}
	h.stop = background.Start(context.Background(), func(ctx context.Context) {
		h.ended <- run(ctx, &h.log, nil, "--data", dir, "--listen", "tcp://127.0.0.1:0", "--http-listen", "127.0.0.1:0",
			"--identity-enabled", "true", "--history-topics", "#", "--history-max-queued", "64KiB")
	})
	t.Cleanup(h.stop)
	for {
		text, grown := h.log.watch()
		if m := regexp.MustCompile(`msg=listening url=(tcp://\S+)`).FindStringSubmatch(text); m != nil {
			h.url = m[1]
			return h, nil
		}
		select {
		case err := <-h.ended:
			return h, err
		case <-grown:
		}
	}
}

func (h *house) must(name string, v values) string {
	h.t.Helper()
	answer, err := h.ctl(name, v)
	if err != nil {
		h.t.Fatalf("%s: %v", name, err)
	}
	return answer
}

func (h *house) dial(user string, o client.Options) (*client.Client, error) {
	o.Username = user
	o.Password = []byte("a long secret")
	o.NoReconnect = true
	return dialPatiently(h.t.Context(), h.url, o)
}

// grow adds a user, a token, a session, and messages that are queued, retained and in the history.
func (h *house) grow(round int) {
	name := fmt.Sprint("round", round)
	h.must("user-add", values{"user": name, "kind": "home-assistant", "password": "a long secret", "plain": true})
	if _, err := api.AddToken(filepath.Join(h.dir, tokensName), name, api.Read); err != nil {
		h.t.Fatal(err)
	}
	h.must("end-logins", nil)
	c, err := h.dial(name, client.Options{ClientID: name, SessionExpiry: time.Hour})
	if err == nil {
		noRetained := client.Subscription{Filter: "t/#", QoS: 1, RetainHandling: 2} // some might stay in its queue
		_, err = c.Subscribe(h.t.Context(), func(*client.Received) {}, noRetained)
		c.Close()
	}
	if err != nil {
		h.t.Fatal(err)
	}
	for i := range 5 { // three fill a file of the history
		topic := fmt.Sprint("t/", name, "/", i)
		h.must("publish", values{"topic": topic, "payload": strings.Repeat(name, 400), "qos": int64(1), "retain": true})
	}
	h.shows("messages", values{"filter": "t/" + name + "/4"}, name+name)
}

// holdings describes all that the broker has, once its history has read its queue.
func (h *house) holdings() string {
	h.must("publish", values{"topic": "end", "payload": "end", "qos": int64(1)})
	h.shows("messages", values{"filter": "end"}, `"payload":"end"`)
	var all []string
	add := func(text string, names ...string) { all = append(all, fields(text, names...)...) }
	add(h.must("messages", values{"filter": "t/#"}), "topic", "payload")
	add(h.must("users", nil), "user")
	tokens, _ := api.ReadTokens(filepath.Join(h.dir, tokensName))
	h.stop()
	if v, err := disk.OpenDamaged(h.dir, nil); err == nil {
		defer v.Close()
		_ = v.Dump(h.t.Context(), disk.Parts{Sessions: true, Queues: true, Retained: true}, func(line any) error {
			var text bytes.Buffer
			_ = json.NewEncoder(&text).Encode(line)
			if !strings.Contains(text.String(), "$forward/") {
				add(text.String(), "type", "client_id", "filter", "topic", "payload")
			}
			return nil
		})
	}
	return fmt.Sprint(all, tokens)
}

// fields returns each "name":"value" in a text that has one of the names.
func fields(text string, names ...string) (all []string) {
	pieces := strings.Split(text, `"`)
	for i := 0; i+2 < len(pieces); i++ {
		if slices.Contains(names, pieces[i]) && pieces[i+1] == ":" {
			all = append(all, `"`+strings.Join(pieces[i:i+3], `"`)+`"`)
		}
	}
	return all
}

// TestDamagedFiles harms each file of a data directory in each way. The broker must have everything, or name the file
// and say what to do. It must never admit a stranger.
func TestDamagedFiles(t *testing.T) {
	need.Long(t)
	t.Parallel()
	dir := image{}.write(t)
	addFigures(t, dir)
	var older []image
	var killed image
	for round := range 2 {
		h, err := startHouse(t, dir)
		if err != nil {
			t.Fatal(err)
		}
		h.grow(2 * round)
		older = append(older, takeImage(t, dir))
		h.grow(2*round + 1)
		for killed = takeImage(t, dir); !killed.hasLedger(t); {
			killed = takeImage(t, dir)
		}
		h.stop()
	}
	for end, whole := range map[string]image{"stopped": takeImage(t, dir), "killed": killed} {
		h, err := startHouse(t, whole.write(t))
		if err != nil {
			t.Fatal(err)
		}
		want := h.holdings()
		if strings.Count(want, `"payload"`) != 20+20+50 || complaints(h) != "" {
			t.Fatalf("%s without damage: %d payloads, and the log has %s", end, strings.Count(want, `"payload"`), complaints(h))
		}
		all := harms(whole, older)
		n := need.Sample(len(all))
		for i := range n {
			x := all[i*len(all)/n]
			t.Run(end+"/"+x.what, func(t *testing.T) {
				t.Parallel()
				x.check(t, want)
			})
		}
	}
}

func addFigures(t *testing.T, dir string) {
	k, err := trends.Open(filepath.Join(dir, figuresName))
	for minute := 0; minute < 3 && err == nil; minute++ {
		err = k.Take(broker.Stats{}, time.Now().Add(time.Duration(minute-5)*time.Minute))
	}
	if err != nil || k.Close() != nil {
		t.Fatal(err)
	}
}

// hasLedger reports whether the history has recorded its files, which takes it a moment.
func (m image) hasLedger(t *testing.T) bool {
	files := slices.DeleteFunc(slices.Collect(maps.Keys(m)), func(name string) bool { return filepath.Ext(name) != ".history" })
	without := maps.Clone(m)
	missing := 0
	maps.DeleteFunc(without, func(name string, _ []byte) bool { return slices.Contains(files, name) })
	dir := without.write(t)
	err := history.Part().CheckData(t.Context(), dir, dir, func(disk.Fault) { missing++ })
	return err == nil && len(files) >= 2 && missing == len(files)
}

// harm is a damaged image.
type harm struct {
	what  string
	named string // what a complaint has to contain
	image image
}

func harms(whole image, older []image) (all []harm) {
	add := func(what, named string, change func(image)) {
		m := maps.Clone(whole)
		change(m)
		all = append(all, harm{what, named, m})
	}
	names := slices.Sorted(maps.Keys(whole))
	for i, name := range names {
		if filepath.Ext(name) == ".history" && filepath.Ext(names[i-1]) == ".history" && filepath.Ext(names[i+1]) == ".history" {
			continue // the first and the last stand for all
		}
		content := whole[name]
		named := name
		if strings.HasSuffix(name, ".sum") && !strings.Contains(name, tokensName) {
			continue // one of these notes stands for all
		}
		if strings.HasPrefix(name, "marker.") { // its name is its content
			named = strings.Join(strings.Split(name, ".")[:2], ".")
		}
		add(name+" is removed", named, func(m image) { delete(m, name) })
		if half := len(content) / 2; half > 0 {
			add(name+" is cut", named, func(m image) { m[name] = content[:half] })
			add(name+" is emptied", named, func(m image) { m[name] = nil })
			add(name+" has a flipped bit", named, func(m image) {
				m[name] = slices.Clone(content)
				m[name][half] ^= 2
			})
		}
		for age, old := range older {
			for was, content := range old {
				renamed := whole[was] == nil && was != name && strings.HasPrefix(was, named+".")
				if renamed || (was == name && !bytes.Equal(content, whole[name])) {
					add(fmt.Sprint(name, " is old copy ", age), named, func(m image) {
						delete(m, name)
						m[was] = content
					})
				}
			}
		}
	}
	remove := func(pattern string) func(image) {
		return func(m image) {
			maps.DeleteFunc(m, func(name string, _ []byte) bool { return regexp.MustCompile(pattern).MatchString(name) })
		}
	}
	add("the history is removed", ".history", remove(`^history/`))
	add("the database is removed", "marker.manifest", remove(`^(marker|MANIFEST|OPTIONS|\d+\.)`))
	add("only the history is left", "database is missing", remove(`^[^/]*$`))
	add("everything is removed", "data directory is empty", remove(``))
	return all
}

func complaints(h *house) string {
	return strings.Join(regexp.MustCompile(`level=(WARN|ERROR).*`).FindAllString(h.log.String(), -1), "\n")
}

func (x harm) check(t *testing.T, want string) {
	h, err := startHouse(t, x.image.write(t))
	if err != nil {
		if f := fault.Of(err)[0]; !strings.Contains(err.Error(), x.named) || f.Hint == "" {
			t.Errorf("the broker refuses with %q and the hint %q; want %s and a hint", err, f.Hint, x.named)
		}
		return
	}
	strangers := []string{""}
	if !strings.Contains(h.must("users", nil), "round") { // checking a password takes long
		strangers = append(strangers, "round0")
	}
	for _, user := range strangers {
		if c, err := h.dial(user, client.Options{}); err == nil {
			c.Close()
			t.Errorf("the broker admits the user %q", user)
		}
	}
	got := h.holdings()
	said := regexp.MustCompile(regexp.QuoteMeta(x.named) + `.* hint=`).MatchString(complaints(h))
	if mustSay := x.named == loginsName || x.what == figuresName+" is removed"; !said && (got != want || mustSay) {
		t.Errorf("the broker has %d of %d bytes, and logs no %s with a hint:\n%s", len(got), len(want), x.named, complaints(h))
	}
	for _, payload := range fields(got, "payload") {
		if !strings.Contains(want, payload) {
			t.Errorf("the broker has a damaged message: %.100s", payload)
		}
	}
}
