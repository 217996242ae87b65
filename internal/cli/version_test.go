package cli

import (
	"runtime/debug"
	"testing"
)

func TestBuildOf(t *testing.T) {
	for _, c := range []struct {
		version, revision string
		want              Build
	}{
		{"(devel)", "", Build{}},
		{"(devel)", "0123456789abcdef", Build{"", "0123456789ab"}},
		{"v1.2.3", "0123456789abcdef", Build{"v1.2.3", "0123456789ab"}},
		{"v1.2.3", "", Build{"v1.2.3", "v1.2.3"}},
		{"v0.0.0-20260102030405-0123456789ab", "", Build{"v0.0.0-20260102030405-0123456789ab", "0123456789ab"}},
		{"v1.2.4-0.20260102030405-0123456789ab", "", Build{"v1.2.4-0.20260102030405-0123456789ab", "0123456789ab"}},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.version}}
		if c.revision != "" {
			info.Settings = []debug.BuildSetting{{Key: "vcs.revision", Value: c.revision}}
		}
		if got := buildOf(info); got != c.want {
			t.Errorf("version %q, revision %q: got %+v, want %+v", c.version, c.revision, got, c.want)
		}
	}
}
