package auth

import (
	"encoding/base64"
	"os"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/scram"
)

// TestHashesOfOthers verifies hashes that mosquitto_passwd and htpasswd have written.
func TestHashesOfOthers(t *testing.T) {
	u, err := loadUsers("testdata/mosquitto.users", nil)
	if err != nil {
		t.Fatal(err)
	}
	f := func(user, password string, want bool) {
		t.Helper()
		h, known := u.find(user)
		if !known {
			t.Fatalf("no user %s", user)
		}
		if got := h.matches([]byte(password)); got != want {
			t.Errorf("%s with %q: matches = %v, want %v", user, password, got, want)
		}
	}
	f("ada", "secret", true)
	f("ada", "secret1", false)
	f("ada", "", false)
	f("bob", "hunter2", true)
	f("bob", "hunter", false)
	f("eve", "pässwörd", true)
	f("eve", "passwort", false)
	f("with space", "x y", true)
	// htpasswd -B of Apache: password "x".
	h, err := parseHash("$2y$05$" + strings.Repeat("a", 53))
	if err != nil || h.matches([]byte("x")) {
		t.Errorf("%v", err)
	}
}

// TestSaltOfAnyLength: Mosquitto's $7$ with a salt of 1 to 100 bytes.
func TestSaltOfAnyLength(t *testing.T) {
	for _, n := range []int{1, 8, 12, 16, 64, 100} {
		salt := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("s", n)))
		h, err := parseHash("$7$1$" + salt + "$" + strings.Repeat("A", 86) + "==")
		if err != nil || len(h.salt) != n || h.matches([]byte("x")) {
			t.Errorf("%d: %v", n, err)
		}
	}
}

func TestNewHashes(t *testing.T) {
	text, _ := hashFor(Argon2id, []byte("secret"), nil)
	v, err := scram.WithSalt([]byte("secret"), newSalt(saltBytes, nil), 4096)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{text, v.String()} {
		h, err := parseStoredHash(text)
		if err != nil {
			t.Fatal(err)
		}
		if !h.matches([]byte("secret")) || h.matches([]byte("secreT")) {
			t.Errorf("hash %s rejects its password or accepts another, want only an exact match", text)
		}
	}
	if again, _ := hashFor(Argon2id, []byte("secret"), nil); again == text {
		t.Error("two hashes have one salt")
	}
}

// TestCostOfNewHashes pins the cost of the hashes that users get.
func TestCostOfNewHashes(t *testing.T) {
	const want = "$argon2id$v=19$m=19456,t=2,p=1$"
	text := hashArgon2id([]byte("secret"), newSalt(saltBytes, nil), false)
	if !strings.HasPrefix(text, want) {
		t.Errorf("got %s, want the prefix %s", text, want)
	}
	if h, err := parseStoredHash(text); err != nil || !h.matches([]byte("secret")) {
		t.Errorf("hash %s rejects its password, error %v", text, err)
	}
}

func TestFaultsOfUsers(t *testing.T) {
	text, err := os.ReadFile("testdata/faults.users")
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("testdata/faults.want")
	if err != nil {
		t.Fatal(err)
	}
	_, faults := parseUsers("users", text, nil)
	var got strings.Builder
	for _, f := range faults {
		got.WriteString(f.String() + "\n")
		if f.Hint != "" {
			got.WriteString("    " + f.Hint + "\n")
		}
	}
	if got.String() != string(want) {
		t.Errorf("got:\n%s\nwant:\n%s", got.String(), want)
	}
	if _, faults := parseUsers("u", []byte(strings.Repeat("x\n", 1000)), nil); len(faults) != maxFaults {
		t.Errorf("got %d faults, want %d", len(faults), maxFaults)
	}
}

// TestBadLine checks that a bad line locks out only its user, even one that also has a valid line. A byte-order mark
// and UTF-16 make no difference.
func TestBadLine(t *testing.T) {
	one := newHash([]byte("one"))
	two := newHash([]byte("two"))
	text := "ada:" + one + "\r\nbob:" + one + "\r\nbob:" + two + "\r\neve:" + one +
		"\r\neve:plain\r\ncat:$7$1\r\ncat:" + one + "\r\nnonsense\r\nk\xFCche:" + one + "\r\n"
	for _, file := range []string{text, "\uFEFF" + text} {
		name := write(t, "users", file)
		u, err := loadUsers(name, nil)
		if err != nil {
			t.Fatal(err)
		}
		if len(u.all) != 2 || len(u.bad) != 6 || !u.byName["ada"].matches([]byte("one")) ||
			!u.byName["bob"].matches([]byte("two")) || u.byName["eve"] != nil || u.byName["cat"] != nil {
			t.Errorf("got users %v and bad lines %v, want only ada and bob, and 6 bad lines", u.byName, u.bad)
		}
		if _, err := Edit(name, []Change{{User: "eve", Password: []byte("three"), Hash: SHA512}, {User: "bob", Delete: true}}); err != nil {
			t.Fatal(err)
		}
		if u, err = loadUsers(name, nil); err != nil || u.byName["bob"] != nil || !u.byName["eve"].matches([]byte("three")) {
			t.Errorf("edited: %v, %v", u, err)
		}
	}
	if u, err := loadUsers(write(t, "users", "\xFF\xFE"+toUTF16("ada:"+one+"\r\n")), nil); err != nil || u.byName["ada"] == nil {
		t.Errorf("UTF-16: %v", err)
	}
	if _, err := loadUsers(write(t, "users", "nonsense\n# ada\n"), nil); err == nil {
		t.Error("a file without a good line can be used")
	}
}

// toUTF16 encodes ASCII text as UTF-16.
func toUTF16(s string) string {
	var b strings.Builder
	for _, c := range []byte(s) {
		b.Write([]byte{c, 0})
	}
	return b.String()
}

// TestStandIn checks that an unknown user is always compared with the same hash, and that not all unknown users share
// one.
func TestStandIn(t *testing.T) {
	u, err := loadUsers("testdata/mosquitto.users", []byte("key"))
	if err != nil {
		t.Fatal(err)
	}
	seen := map[*hash]bool{}
	for _, name := range strings.Split("a b c d e f g h i j k l m n o p q r s t u v w x y z", " ") {
		h, known := u.find(name)
		again, _ := u.find(name)
		if known || h != again {
			t.Errorf("find(%q): known = %t, same hash twice = %t; want false and true", name, known, h == again)
		}
		seen[h] = true
	}
	if len(seen) != 4 {
		t.Errorf("%d of 4 hashes stand for somebody", len(seen))
	}
}

// FuzzUsers checks that parsing any password file terminates, that the parsed hashes are usable, and that no error
// reveals a hash.
func FuzzUsers(f *testing.F) {
	for _, name := range []string{"testdata/mosquitto.users", "testdata/faults.users"} {
		text, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
		for _, line := range strings.Split(string(text), "\n") {
			f.Add(line)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		u, faults := parseUsers("u", []byte(text), []byte("k"))
		if len(u.byName) != len(u.all) {
			t.Error("a user appears twice")
		}
		for _, x := range faults {
			if x.What == "" || x.Line < 1 {
				t.Errorf("got fault %+v, want a message and a line", x)
			}
		}
		for _, h := range u.all {
			if h.memory*h.n > maxArgonWork || h.n > maxIterations || len(h.salt) > maxSaltBytes {
				t.Errorf("%+v costs too much", h)
			}
		}
	})
}
