package identity

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// TestShard compares a shard with a map. Few hashes, around the end of the table, make long runs that wrap.
func TestShard(t *testing.T) {
	var s shard
	s.resize(4)
	want := map[int]*User{}
	random := rand.New(rand.NewPCG(1, 2))
	hash := func(n int) uint32 { return uint32(n%23 - 9) }
	const names = 60
	for range 3000 {
		n := random.IntN(names)
		var u *User
		if random.IntN(2) == 0 {
			u = &User{Name: fmt.Sprint(n)}
		}
		if old := s.set(hash(n), fmt.Sprint(n), u); old != want[n] {
			t.Fatalf("user %d was %v, want %v", n, old, want[n])
		}
		want[n] = u
		count := 0
		for n, u := range want {
			if got := s.users[s.place(hash(n), fmt.Sprint(n))]; got != u {
				t.Fatalf("user %d is %v, want %v", n, got, u)
			} else if u != nil {
				count++
			}
		}
		if s.count != count {
			t.Fatalf("count is %d, want %d", s.count, count)
		}
	}
}

func TestUserSurvivesItsRecord(t *testing.T) {
	want := &User{
		Name: "lamp", ID: 3, Version: 7, Password: "new", OldPassword: "older", ClientID: "a b", FileID: "0f",
		Attributes: []Attribute{{"floor", "1=2"}, {"site", "oslo"}},
		Profile:    &Profile{Kind: "other", Roles: []string{"a", "b"}, Methods: []string{"jwt"}, Plain: true},
	}
	table := NewTable()
	value := want.Value()
	_, err := table.Apply([]store.Record{{Key: UserKey("lamp"), Value: value, Version: 7}})
	clear(value)
	if err != nil || !reflect.DeepEqual(table.User("lamp"), want) {
		t.Errorf("got %+v, %v", table.User("lamp"), err)
	}
}
