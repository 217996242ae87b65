package cluster

import (
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

func TestNodesCompareTheListMessages(t *testing.T) {
	shared := func(text string) map[string]string {
		file := filepath.Join(t.TempDir(), "myelin.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, faults := config.Load(file, nil, nil)
		if len(faults) > 0 {
			t.Fatal(faults)
		}
		s := Service{Host: &part.Host{Started: config.Default()}}
		s.Current.Store(&c)
		return s.sharedSettings()
	}
	const stamped = "messages: [{topics: [a, b], stamp: true}]"
	for _, x := range []struct {
		one, other string
		same       bool
	}{
		{"", "messages: []", true},
		{stamped, "messages: [{stamp: true, topics: ['a', 'b']}]", true},
		{stamped, "", false},
		{stamped, "messages: [{topics: [a b], stamp: true}]", false},
		{stamped, "messages: [{topics: [a, b], stamp: false}]", false},
		{stamped, "messages: [{topics: [a, b], stamp: true, expire: 1h}]", false},
	} {
		if got := maps.Equal(shared(x.one), shared(x.other)); got != x.same {
			t.Errorf("%q and %q count as the same: %t, want %t", x.one, x.other, got, x.same)
		}
	}
}
