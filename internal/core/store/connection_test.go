package store

import (
	"encoding/json"
	"slices"
	"testing"
)

// What can be parsed is stored again without a loss.
func FuzzConnection(f *testing.F) {
	whole := Connection{"user", "192.0.2.1:5", "tls://:8883", 5, true, true, "token []", `["r"]`, "0123456789ab", 1 << 30, "a\x00b"}
	if got, err := ParseConnection(whole.Append(nil)); got != whole || err != nil {
		f.Errorf("got %+v, %v; want %+v", got, err, whole)
	}
	f.Add(whole.Append(nil))
	f.Add(whole.Append(nil)[:9])
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := ParseConnection(b)
		if again, _ := ParseConnection(c.Append(nil)); err == nil && again != c {
			t.Errorf("after a round trip got %+v, want %+v", again, c)
		}
	})
}

func TestRolesInEachFormat(t *testing.T) {
	want := []string{"app", "meter"}
	c := Connection{Username: "u", Version: 5, Granted: true, Roles: RolesOf(want), UserID: "id"}
	const current, old = "\x05\x16\x01u\x00\x00\x00\x02id\x0f" + `["app","meter"]`, "\x05\x06\x01u\x00\x00\x0a\x00app\x00meter\x02id"
	for _, record := range []string{current, old} {
		if got := string(c.Append(nil)); got != record {
			t.Errorf("got %q, want %q", got, record)
		}
		parsed, err := ParseConnection([]byte(record))
		if grant, roles := parsed.GrantAndRoles(); grant != "" || !slices.Equal(roles, want) || parsed != c {
			t.Errorf("%q: got the grant %q, the roles %q and %v", record, grant, roles, err)
		}
		c.MoveRolesIntoGrant()
	}
}

func TestRolesAreAnArrayInJSON(t *testing.T) {
	var r Roles
	err := json.Unmarshal([]byte(`["a\u0000b", "c"]`), &r)
	if text, _ := json.Marshal(r); string(text) != `["a\u0000b","c"]` || len(r.Names()) != 2 || err != nil {
		t.Errorf("got %s and %v", text, err)
	}
	if json.Unmarshal([]byte(`"a"`), &r) == nil {
		t.Error("a string was accepted")
	}
}
