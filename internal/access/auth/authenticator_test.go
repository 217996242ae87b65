package auth

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

const users1 = "testdata/mosquitto.users"

func TestPasswordFile(t *testing.T) {
	g, log := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: users1, Remember: time.Minute})
	f := func(user, password string, want packet.Reason) {
		t.Helper()
		if got := login(g, user, password); got != want {
			t.Errorf("%s, %q: %v, want %v", user, password, got, want)
		}
	}
	for range 2 { // the second answer comes from the cache
		f("ada", "secret", packet.Success)
		f("ada", "Secret", packet.BadUserNameOrPassword)
		f("nobody", "secret", packet.BadUserNameOrPassword)
		f("ada", "", packet.BadUserNameOrPassword)
		f("", "secret", packet.BadUserNameOrPassword)
		f("", "", packet.NotAuthorized)
		f("ada", strings.Repeat("x", maxPassword+1), packet.BadUserNameOrPassword)
	}
	if text := log.String(); strings.Contains(text, "Secret") || strings.Contains(text, "$7$") {
		t.Error("a secret in the log")
	} else if !strings.Contains(text, `user=ada client=c address=192.0.2.1:5000 listener="" method=password_file `+
		`code="Bad user name or password (0x86)" err="wrong password"`) {
		t.Errorf("want a log line about ada's wrong password, got:\n%s", text)
	}
	got := map[string]uint64{}
	for _, c := range g.Counts() {
		got[c.Method+" "+c.Result] = c.N
	}
	if got["password_file accepted"] != 2 || got["password_file refused"] != 4 || got["none refused"] != 8 {
		t.Errorf("got counts %v, want 2 accepted and 4 refused by password_file, and 8 refused by none", got)
	}
}

// TestAnonymous checks that anonymous access does not admit a client with wrong credentials.
func TestAnonymous(t *testing.T) {
	g, _ := open(t, Options{
		Methods: []string{PasswordFile, Anonymous}, PasswordFile: users1,
		Listeners: map[string][]string{"tcp://other": {}, "tcp://open": {Anonymous}},
	})
	for _, x := range []struct {
		listener, user, password string
		want                     packet.Reason
	}{
		{"", "", "", packet.Success},
		{"", "ada", "secret", packet.Success},
		{"", "ada", "wrong", packet.BadUserNameOrPassword},
		{"", "nobody", "", packet.BadUserNameOrPassword},
		{"tcp://open", "", "", packet.Success},
		{"tcp://open", "ada", "secret", packet.BadUserNameOrPassword},
		{"tcp://other", "ada", "secret", packet.Success},
	} {
		r := &broker.AuthRequest{Client: &broker.Client{Username: x.user, Listener: x.listener}, Password: []byte(x.password)}
		if a := ask(g, r); a.Code != x.want {
			t.Errorf("%+v: got %v, want %v", x, a.Code, x.want)
		}
	}
	r := &broker.AuthRequest{Client: &broker.Client{}, Method: "KERBEROS"}
	if a := ask(g, r); a.Code != packet.BadAuthenticationMethod {
		t.Errorf("got %+v, want code %v", a, packet.BadAuthenticationMethod)
	}
}

// Some firmware does not send the credentials that were entered. Only the operator learns what was missing.
func TestRefusalSaysWhatWasMissing(t *testing.T) {
	g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: users1})
	for _, x := range []struct{ user, password, reason, detail string }{
		{"", "", textNone, "no credentials"},
		{"ada", "", textWrong, "a user name, but no password"},
		{"ada", "wrong", textWrong, "wrong password"},
	} {
		a := ask(g, &broker.AuthRequest{Client: &broker.Client{Username: x.user}, Password: []byte(x.password)})
		if a.Reason != x.reason || !strings.Contains(a.Detail, x.detail) {
			t.Errorf("%+v: got %q with the detail %q", x, a.Reason, a.Detail)
		}
	}
}

func TestOpenRefuses(t *testing.T) {
	for _, o := range []Options{
		{Methods: []string{"nonsense"}},
		{Methods: []string{PasswordFile}, PasswordFile: filepath.Join(t.TempDir(), "gone")},
		{Methods: []string{PasswordFile}, PasswordFile: write(t, filepath.Join(t.TempDir(), "users"), "ada:secret\n")}, // no valid line
	} {
		if g, err := Open(o); err == nil {
			g.Close()
			t.Errorf("Open(%+v) succeeded, want an error", o)
		}
	}
}

// TestReload checks that a new file also overrides cached results, and that an invalid file changes nothing.
func TestReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := write(t, "users", "")
		set := func(text string) { write(t, file, text) }
		set("ada:" + newHash([]byte("one")) + "\n")
		g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: file, Remember: time.Hour})
		f := func(password string, want packet.Reason) {
			t.Helper()
			if got := login(g, "ada", password); got != want {
				t.Errorf("password %s: got %v, want %v", password, got, want)
			}
		}
		f("one", packet.Success)
		set("ada:" + newHash([]byte("two")) + "\n")
		f("one", packet.Success)
		if err := g.Reload(); err != nil {
			t.Fatal(err)
		}
		f("one", packet.BadUserNameOrPassword)
		f("two", packet.Success)
		set("ada:plain\n")
		var faults fault.Faults
		if err := g.Reload(); !errors.As(err, &faults) {
			t.Error(err)
		}
		f("two", packet.Success)
		// The file is reloaded without a signal when it has stopped changing.
		set("ada:" + newHash([]byte("three")) + "\n#\n")
		for range 2 {
			if err := g.eachFile(reloadIfChanged); err != nil {
				t.Error(err)
			}
		}
		f("three", packet.Success)
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			_ = g.eachFile(reloadIfChanged)
		}
		f("three", packet.Success)
		g.Close()
	})
}

// TestBusy checks that the queue of the hashers is bounded, and that every waiting client gets an answer.
func TestBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: users1, Workers: 1, Queue: 2})
		held := make(chan struct{})
		g.pool.enqueue("", func(bool) { <-held })
		synctest.Wait()
		var mu sync.Mutex
		codes := map[packet.Reason]int{}
		for range 5 {
			r := &broker.AuthRequest{Client: &broker.Client{Username: "ada"}, Password: []byte("secret")}
			g.Auth(r, func(a broker.AuthAnswer) {
				mu.Lock()
				codes[a.Code]++
				mu.Unlock()
			})
		}
		close(held)
		g.Close()
		if codes[packet.Success] != 2 || codes[packet.ServerBusy] != 3 {
			t.Errorf("got codes %v, want 2 successes and 3 times server busy", codes)
		}
	})
}

// TestLate checks that a request that has waited too long is skipped, so that later ones succeed, and that the
// authenticator reports the delay.
func TestLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: users1, Workers: 1, Patience: 4 * time.Second})
		hold := func(d time.Duration) { g.pool.enqueue("", func(bool) { time.Sleep(d) }) }
		codes := make(chan packet.Reason, 2)
		come := func() {
			r := &broker.AuthRequest{Client: &broker.Client{Username: "ada"}, Password: []byte("secret")}
			g.Auth(r, func(a broker.AuthAnswer) { codes <- a.Code })
		}
		hold(3 * time.Second)
		hold(2 * time.Second)
		come() // has to wait for 5 s
		time.Sleep(2 * time.Second)
		come() // for 3 s
		if d := g.Wait(); d != 0 {
			t.Errorf("%v before anybody has waited", d)
		}
		time.Sleep(2 * time.Second)
		if d := g.Wait(); d != 3*time.Second {
			t.Errorf("a wait of %v", d)
		}
		if first, second := <-codes, <-codes; first != packet.ServerBusy || second != packet.Success {
			t.Errorf("got %v and %v, want %v and %v", first, second, packet.ServerBusy, packet.Success)
		}
		synctest.Wait()
		if d := g.Wait(); d != 0 {
			t.Errorf("%v when all is done", d)
		}
	})
}

// TestSlowDown checks that each refusal of a user takes twice as long as the last, up to a maximum. A correct password
// is not delayed, and old refusals expire.
func TestSlowDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: users1, SlowDown: time.Second, SlowDownMax: 5 * time.Second})
		f := func(addr, user, password string, want time.Duration) {
			t.Helper()
			start := time.Now()
			ask(g, &broker.AuthRequest{Client: &broker.Client{Username: user, Address: addr + ":1"}, Password: []byte(password)})
			if got := time.Since(start); got != want {
				t.Errorf("%s from %s: refused after %s, want %s", user, addr, got, want)
			}
		}
		for _, d := range []time.Duration{1, 2, 4, 5, 5} {
			f("192.0.2.1", "ada", "x", d*time.Second)
		}
		f("192.0.2.2", "ada", "x", 5*time.Second) // the same user from any address
		f("192.0.2.1", "ada", "secret", 0)
		f("192.0.2.1", "bob", "x", 2*time.Second) // the second delayed refusal of this address
		f("192.0.2.1", "", "", 0)
		time.Sleep(time.Hour)
		f("192.0.2.1", "ada", "x", time.Second)
	})
}

// TestManyAtOnce checks that no more passwords are verified for an address with many pending refusals, and that other
// addresses are not affected.
func TestManyAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: users1, SlowDown: time.Second, SlowDownMax: time.Minute})
		auth := func(addr, password string) <-chan packet.Reason {
			c := make(chan packet.Reason, 1)
			g.Auth(&broker.AuthRequest{Client: &broker.Client{Username: "ada", Address: addr}, Password: []byte(password)},
				func(a broker.AuthAnswer) { c <- a.Code })
			synctest.Wait()
			return c
		}
		for i := range maxFromAddr {
			auth(fmt.Sprintf("[2001:db8::%x]:1", i+1), "x") // one household
		}
		if got := <-auth("[2001:db8::ffff]:1", "secret"); got != packet.ConnectionRateExceeded {
			t.Errorf("same network: got %v, want %v", got, packet.ConnectionRateExceeded)
		}
		if got := <-auth("[2001:db8:0:1::1]:1", "secret"); got != packet.Success {
			t.Errorf("another network: got %v, want success", got)
		}
		g.Close() // answers all that wait
		if n := len(g.slow.waiting) + len(g.slow.from); n != 0 {
			t.Errorf("got %d entries for delayed refusals after Close, want 0", n)
		}
	})
}

func TestTablesAreBounded(t *testing.T) {
	tab := newFailureTable()
	now := clock.NewMark()
	tab.add("first", now)
	tab.add("second", now)
	for i := range maxTracked - 1 {
		tab.add(fmt.Sprint(i), now)
	}
	if n := len(tab.byName); n != maxTracked || tab.order.Len() != n {
		t.Errorf("got %d names and %d list entries, want %d of each", n, tab.order.Len(), maxTracked)
	}
	if got := tab.add("second", now); got != 2 {
		t.Errorf("second was forgotten: %d", got)
	}
	if got := tab.add("first", now); got != 1 {
		t.Errorf("first was not forgotten: %d", got)
	}
	v := newCache[bool]()
	for i := range maxCached * 3 / 2 {
		v.put(v.key(fmt.Append(nil, i)), true, time.Hour)
	}
	if n := len(v.all); n > maxCached {
		t.Errorf("%d are remembered", n)
	}
}

func TestVerifiedIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newCache[bool]()
		key := func(user, hash, password string) [32]byte { return v.key([]byte(user), []byte(hash), []byte(password)) }
		d := key("ada", "h", "p")
		v.put(d, true, 10*time.Minute)
		if !v.get(d) || v.get(key("adah", "", "p")) || v.get(key("ada", "h", "q")) {
			t.Error("the cache missed the stored credentials or matched different ones, want only an exact match")
		}
		time.Sleep(9 * time.Minute)
		if !v.get(d) {
			t.Error("forgotten too early")
		}
		time.Sleep(time.Minute)
		if v.get(d) {
			t.Error("not forgotten")
		}
		v.put(key("eve", "h", "p"), true, time.Minute)
		if len(v.all) != 1 {
			t.Error("the expired digest stays in memory")
		}
	})
}

// TestCreateAndHashPlain creates a file with each kind of hash, and checks that plain passwords are hashed only once.
func TestCreateAndHashPlain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	if err := HashPlain(file, PBKDF2); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%v", err)
	}
	for _, c := range []struct{ hash, begin string }{{"", "$argon2id$"}, {Argon2id, "$argon2id$"}, {PBKDF2, "$7$"}, {SHA512, "$6$"}} {
		if err := Create(file, []Change{{User: "ada", Password: []byte("x"), Hash: c.hash}}); err != nil {
			t.Fatal(err)
		}
		u, err := loadUsers(file, nil)
		if err != nil {
			t.Fatal(err)
		}
		if len(u.all) != 1 || !strings.HasPrefix(u.all[0].text, c.begin) || !u.all[0].matches([]byte("x")) ||
			u.all[0].matches([]byte("y")) {
			t.Errorf("%s: got hash %q, want one that begins with %q and matches only the password x", c.hash, u.all[0].text, c.begin)
		}
	}
	hashed, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	write(t, file, "# mine\n"+string(hashed)+"eve:secret\r\nbob:$pecial\n")
	if err := HashPlain(file, PBKDF2); err != nil {
		t.Fatal(err)
	}
	u, err := loadUsers(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	if !u.byName["ada"].matches([]byte("x")) || !u.byName["eve"].matches([]byte("secret")) || !u.byName["bob"].matches([]byte("$pecial")) {
		t.Errorf("got users %+v, want ada, eve and bob with their original passwords", u.byName)
	}
	before, _ := os.ReadFile(file)
	if err := HashPlain(file, PBKDF2); err != nil {
		t.Fatal(err)
	}
	if after, _ := os.ReadFile(file); !bytes.Equal(before, after) || !bytes.HasPrefix(after, []byte("# mine\n"+string(hashed))) {
		t.Errorf("hashed once more:\n%s\n%s", before, after)
	}
	write(t, file, "eve:secret\nbob\n")
	if err := HashPlain(file, PBKDF2); err == nil || !strings.Contains(err.Error(), "users:2: ") {
		t.Errorf("%v", err)
	}
	if err := Create(file, []Change{{User: "ada", Password: []byte("x"), Hash: "md5"}}); err == nil {
		t.Error("md5 is a hash")
	}
}

func TestEdit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	read := func() string {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	edit := func(want error, changes ...Change) bool {
		t.Helper()
		created, err := Edit(file, changes)
		if (err == nil) != (want == nil) || (want != nil && !strings.Contains(err.Error(), want.Error())) {
			t.Errorf("%v, want %v", err, want)
		}
		return created
	}
	if !edit(nil, Change{User: "ada", Password: []byte("1")}) {
		t.Error("not made")
	}
	fi, err := os.Stat(file)
	if err != nil || fi.Mode().Perm() != 0o600 {
		t.Error(fi.Mode(), err)
	}
	write(t, file, "# mine\n"+read()+"bob:$7$1$AAAA$"+strings.Repeat("A", 86)+"==") // no line break
	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	edit(nil, Change{User: "eve", Password: []byte("3"), SCRAM: true}, Change{User: "bob", Delete: true},
		Change{User: "ada", Password: []byte("2")})
	u, err := loadUsers(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(u.all) != 2 || !u.byName["ada"].matches([]byte("2")) || !u.byName["eve"].matches([]byte("3")) ||
		!strings.HasPrefix(read(), "# mine\nada:$argon2id$") {
		t.Errorf("want the comment kept, ada with password 2 and eve with password 3, got:\n%s", read())
	}
	if fi, err = os.Stat(file); err != nil || fi.Mode().Perm() != 0o640 {
		t.Error(fi.Mode(), err)
	}
	before := read()
	edit(ErrNoUser, Change{User: "x", Password: []byte("1")}, Change{User: "bob", Delete: true})
	edit(errors.New("empty"), Change{User: "x"})
	edit(errors.New("colon"), Change{User: "a:b", Password: []byte("1")})
	if read() != before {
		t.Error("a change that failed changed the file")
	}
	link := filepath.Join(filepath.Dir(file), "link")
	if err := os.Symlink(file, link); err != nil {
		need.Lack(t, err)
	}
	if _, err := Edit(link, []Change{{User: "eve", Delete: true}}); err != nil {
		t.Error(err)
	}
	if fi, err := os.Lstat(link); err != nil || fi.Mode().IsRegular() || strings.Contains(read(), "eve:$") {
		t.Error("the link is none any more")
	}
	if all, _ := filepath.Glob(filepath.Join(filepath.Dir(file), ".*")); len(all) > 0 {
		t.Errorf("got leftover files %v, want none", all)
	}
}

// TestEditsAtOnce checks that no concurrent change is lost.
func TestEditsAtOnce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			if _, err := Edit(file, []Change{{User: fmt.Sprint("u", i), Password: []byte("x"), Hash: SHA512}}); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if u, err := loadUsers(file, nil); err != nil || len(u.all) != 8 {
		t.Error(u, err)
	}
}

// TestFair checks that a client that tries a thousand passwords at once neither locks out nor delays others.
func TestFair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most = 100
		g, _ := open(t, Options{Methods: []string{PasswordFile}, PasswordFile: users1, Workers: 1, Queue: most})
		held := make(chan struct{})
		g.pool.enqueue("", func(bool) { <-held })
		synctest.Wait()
		var mu sync.Mutex
		var order []string // the answers by client
		come := func(address, password string) {
			r := &broker.AuthRequest{Client: &broker.Client{Username: "ada", Address: address + ":5000"}, Password: []byte(password)}
			g.Auth(r, func(a broker.AuthAnswer) {
				mu.Lock()
				order = append(order, fmt.Sprintf("%s %#x", address, byte(a.Code)))
				mu.Unlock()
			})
		}
		for range 10 * most {
			come("192.0.2.66", "guess")
		}
		refused := len(order)
		come("192.0.2.1", "secret")
		come("192.0.2.2", "secret")
		if refused != 9*most || len(order) != refused+2 {
			t.Fatalf("%d refused at once, and %d for the others, want %d and 2", refused, len(order)-refused, 9*most)
		}
		order = nil
		close(held)
		synctest.Wait()
		if want := []string{"192.0.2.66 0x86", "192.0.2.1 0x0", "192.0.2.2 0x0"}; len(order) != most || !slices.Equal(order[:3], want) {
			t.Errorf("%d answers, the first are %v, want %v", len(order), order[:min(len(order), 3)], want)
		}
		g.Close()
	})
}

func TestMethods(t *testing.T) {
	for _, o := range []Options{{}, {Methods: []string{PasswordFile, Anonymous}, PasswordFile: users1}} {
		g, _ := open(t, o)
		if got := g.Methods("tcp://any"); got == nil || !slices.Equal(got, o.Methods) {
			t.Errorf("got %#v, want %q", got, o.Methods)
		}
	}
}
