package cli

import (
	"testing"
	"testing/fstest"
)

// TestUnitUser checks that the unit's user applies only to the unit's configuration file, and that drop-in files
// override it.
func TestUnitUser(t *testing.T) {
	const file = "/etc/myelin/myelin.yaml"
	unit := &fstest.MapFile{Data: []byte("[Service]\nExecStart=/usr/bin/myelin serve --config " + file + "\nUser=myelin\n")}
	added := &fstest.MapFile{Data: []byte("[Service]\nUser = broker\n")}
	for what, x := range map[string]struct {
		files fstest.MapFS
		file  string
		want  string
	}{
		"no unit":      {fstest.MapFS{}, file, ""},
		"the package":  {fstest.MapFS{"usr/lib/systemd/system/myelin.service": unit}, file, "myelin"},
		"another file": {fstest.MapFS{"usr/lib/systemd/system/myelin.service": unit}, "/etc/myelin/my", ""},
		"changed": {
			fstest.MapFS{"lib/systemd/system/myelin.service": unit, "etc/systemd/system/myelin.service.d/user.conf": added}, file, "broker",
		},
	} {
		if got := unitUser(x.files, x.file); got != x.want {
			t.Errorf("%s: %q, want %q", what, got, x.want)
		}
	}
}
