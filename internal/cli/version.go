package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// Build identifies the source of this program. The Makefile's linker flags set it. Empty fields are filled from Go's
// build information.
type Build struct {
	Version string // "v1.2.3"
	Commit  string // the abbreviated commit hash, or else the tag
}

// pseudoVersion matches the end of the version that Go gives to a commit without a tag.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`)

func (b Build) withDefaults() Build {
	if info, ok := debug.ReadBuildInfo(); ok {
		known := buildOf(info)
		b = Build{Version: cmp.Or(b.Version, known.Version), Commit: cmp.Or(b.Commit, known.Commit)}
	}
	return Build{Version: cmp.Or(b.Version, "devel"), Commit: cmp.Or(b.Commit, "unknown")}
}

// buildOf extracts the version and commit from Go's build information. A binary from `go install ...@version` records
// no commit. In that case Commit is set to the hash in the pseudo-version or, for a tagged release, to the tag.
func buildOf(info *debug.BuildInfo) (b Build) {
	if v := info.Main.Version; v != "(devel)" {
		b = Build{Version: v, Commit: v}
	}
	if m := pseudoVersion.FindStringSubmatch(b.Version); m != nil {
		b.Commit = m[1]
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			b.Commit = s.Value[:min(12, len(s.Value))]
		}
	}
	return b
}

func versionCommand(p Process) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			b := p.Build.withDefaults()
			_, err := fmt.Fprintf(c.OutOrStdout(), "myelin %s\ncommit %s\n%s %s/%s\n", b.Version, b.Commit,
				runtime.Version(), runtime.GOOS, runtime.GOARCH)
			return err
		},
	}
}
