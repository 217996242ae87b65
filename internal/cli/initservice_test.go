package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/config"
)

func TestAdoptCache(t *testing.T) {
	dir := t.TempDir()
	outside := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "certs"), 0o700), os.Symlink(outside, filepath.Join(dir, "link"))); err != nil {
		t.Skip("no links:", err)
	}
	for _, x := range []struct {
		cache, want string // want is empty for a refusal
		copied      bool
	}{
		{"certs", serviceCache, true},
		{"missing", serviceCache, false},
		{"data/certs", "certs", false},
		{"link", "", false},
		{"../elsewhere", "", false},
	} {
		cfg := config.Default()
		cfg.Source.File = filepath.Join(dir, firstFile)
		cfg.Data = filepath.Join(dir, "data")
		cfg.ACME.Cache = filepath.Join(dir, x.cache)
		text, cache, err := adoptCache("acme:\n  domains: a.test\n", cfg)
		if cache != nil {
			_ = cache.Close()
		}
		moved := strings.Contains(text, "cache: "+filepath.Join(serviceData, x.want)+"\n")
		if (err == nil) != (x.want != "") || moved != (x.want != "") || (cache != nil) != x.copied {
			t.Errorf("%+v: got %q, the folder %v and %v", x, text, cache, err)
		}
	}
}
