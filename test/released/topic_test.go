//lint:file-ignore SA1019 Deprecated names must keep working.

package released

import (
	"iter"
	"testing"

	"github.com/myelin-mqtt/myelin/topic"
)

// TestTopicAPI compiles a use of each exported name.
func TestTopicAPI(*testing.T) {
	var _ func(name string) error = topic.CheckName
	var _ func(a string, b string) bool = topic.Covers
	var _ func(s string) (level string, rest string, more bool) = topic.Cut
	var _ func(s string) int = topic.Depth
	var _ error = topic.ErrEmpty
	var _ error = topic.ErrMultiLevel
	var _ error = topic.ErrNull
	var _ error = topic.ErrShareFilter
	var _ error = topic.ErrShareName
	var _ error = topic.ErrSingleLevel
	var _ error = topic.ErrTooLong
	var _ error = topic.ErrUTF8
	var _ error = topic.ErrWildcard
	var _ func(filter string) bool = topic.HasWildcard
	var _ func(s string) iter.Seq[string] = topic.Levels
	var _ func(filter string, name string) bool = topic.Match
	var _ func(a string, b string) bool = topic.Overlap
	var _ func(s string) (topic.Filter, error) = topic.ParseFilter
	var _ func(name []byte) bool = topic.ValidName
	_ = func(x *topic.Filter) {
		var _ string = x.Share
		var _ string = x.Filter
		var _ func() bool = x.Shared
		var _ func() string = x.String
		var _ func() bool = x.Wildcard
	}
	_ = func(x *topic.Tree[int]) {
		var _ func() iter.Seq2[string, int] = x.All
		var _ func(key string) (old int, had bool) = x.Delete
		var _ func(key string) (v int, ok bool) = x.Get
		var _ func() int = x.Len
		var _ func(name string) iter.Seq2[string, int] = x.Matching
		var _ func(key string, v int) (old int, had bool) = x.Set
		var _ func(filter string) iter.Seq2[string, int] = x.Within
	}
}

func TestConstantsOfTopic(t *testing.T) {
	for _, x := range []struct {
		name      string
		got, want any
	}{
		{"topic.MaxLength", topic.MaxLength, 65535},
	} {
		if x.got != x.want {
			t.Errorf("%s is %v, and was %v", x.name, x.got, x.want)
		}
	}
}
