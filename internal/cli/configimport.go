package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/mosquitto"
	"github.com/myelin-mqtt/myelin/internal/mosquitto/dynsec"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

func importCommand(p Process) *cobra.Command {
	var o mosquitto.Options
	c := &cobra.Command{
		Use:   "import FILE",
		Short: "Convert a Mosquitto configuration file",
		Long: "Convert a Mosquitto configuration file and its includes, and write the result to standard output or a new file.\n\n" +
			"The result never allows anything that Mosquitto denies. A listener that would be more permissive is omitted; if no\n" +
			"listener remains, nothing is written and the exit code is 1. Lines that have no equivalent or behave differently are\n" +
			"listed, with alternatives, on standard error and in the new file.\n\n" +
			"The new file refers to the existing password, ACL, certificate and key files. Paths from the official container\n" +
			"image are looked up next to FILE; for other containers, set --root to a directory with their files. The new file has\n" +
			"the permissions of FILE. If the listeners have different ACLs, --output also writes a file with each listener's rules.\n\n" +
			"Users and roles from the dynamic security plugin are written to a separate file next to the new one, for `myelin ctl\n" +
			"user import`, and its rules for anonymous clients to another. If FILE is the plugin's own file, only these are written.",
		Example: "  myelin config import mosquitto.conf\n" +
			"  myelin config import mosquitto.conf --output myelin.yaml\n" +
			"  myelin config import dynamic-security.json --output users.jsonl",
		Args: OneArgument("the file to convert", "for example /etc/mosquitto/mosquitto.conf"),
		RunE: func(c *cobra.Command, args []string) error {
			if !slices.Contains([]string{"", dynsec.V20, dynsec.V21}, o.Version) {
				return Usage(fmt.Sprintf("--mosquitto-version must be 2.0 or 2.1, not %q", o.Version), "`mosquitto -h` shows the version")
			}
			return importFile(c, p.Parts, args[0], o)
		},
	}
	c.Flags().StringVarP(&o.Output, "output", "o", "", "write to this new `file` (default: standard output)")
	c.Flags().StringVar(&o.Root, "root", "", "root `directory` for absolute paths in FILE")
	c.Flags().StringVar(&o.Version, "mosquitto-version", "", "Mosquitto `version` that reads the dynamic security file: 2.0 or 2.1")
	return c
}

func importFile(c *cobra.Command, parts []part.Part, file string, o mosquitto.Options) error {
	r, err := mosquitto.Import(file, o)
	var refused *mosquitto.RefusedError
	switch {
	case errors.As(err, &refused):
		return withHint(err, "correct or remove these lines, then import again")
	case errors.Is(err, mosquitto.ErrClosed):
		return errors.Join(writeNotes(c.ErrOrStderr(), r), withHint(err, "fix the problems listed in the notes, then import again"))
	case err != nil:
		return err
	}
	if r.YAML != nil {
		note := addSections(&r, parts)
		if _, err := io.WriteString(c.ErrOrStderr(), note); err != nil {
			return err
		}
	}
	result := mosquitto.File{Name: o.Output, Text: slices.Concat(r.YAML, r.Users), Secret: r.YAML == nil}
	if o.Output == "" {
		if _, err := c.OutOrStdout().Write(result.Text); err != nil {
			return err
		}
		return writeNotes(c.ErrOrStderr(), r)
	}
	like, err := os.Stat(file)
	if err != nil {
		return err
	}
	if err := createAll(append([]mosquitto.File{result}, r.Files...), like.Mode().Perm()&0o666); err != nil {
		return err
	}
	if err := writeNotes(c.ErrOrStderr(), r); err != nil || r.YAML == nil {
		return err
	}
	return checkImported(c.ErrOrStderr(), parts, o.Output)
}

const (
	historyNote    = "myelin: the history is off; for charts and past messages, uncomment its section at the end of the new file\n"
	historyHeading = "\n# Uncomment `history` for charts and past messages. It does not work with `durability: memory`.\n"
	presence       = "#   clients: true # for the connections in the history: publish each client's status on $SYS/clients/ID\n"

	monitorHeading = "\n# If each listener needs a login, rules on values need one more step: see docs/start/from-mosquitto.md.\n"
	deniedNote     = "myelin: the monitor is off, so no alerts are sent; the end of the new file says how to turn it on\n"
	deniedHeading  = "\n# The monitor connects anonymously. To get alerts, let anonymous clients use myelin-probe/# and\n" +
		"# read the topics of your devices in the ACL, or set `identity: {enabled: true}`. Then uncomment `monitor`.\n"
)

var sysSection = regexp.MustCompile(`(?m)^sys:\n(  .*\n)+`)

// addSections appends the sections monitor and history that `myelin init` writes, and returns a note on those that it
// has commented out. The history needs disk space that Mosquitto did not, and a monitor that the ACL denies would
// report a healthy broker as failing.
func addSections(r *mosquitto.Result, parts []part.Part) (note string) {
	switch monitor := firstSection(parts, "monitor"); {
	case monitor == "":
	case r.RestrictsMonitor:
		r.YAML = append(r.YAML, deniedHeading+commentOut(monitor)...)
		note = deniedNote
	default:
		r.YAML = append(r.YAML, monitorHeading+monitor...)
	}
	history := firstSection(parts, "history")
	if history == "" {
		return note
	}
	sys := cmp.Or(string(sysSection.Find(r.YAML)), "# sys:\n") // a section cannot appear twice, so it moves to the end
	r.YAML = append(sysSection.ReplaceAll(r.YAML, nil), historyHeading+"\n"+sys+presence+"\n"+commentOut(history)...)
	return note + historyNote
}

// firstSection returns a section as `myelin init` writes it, or "" if the program lacks its part.
func firstSection(parts []part.Part, name string) string {
	for _, p := range part.Settings(parts) {
		if p.Section == name {
			return p.First
		}
	}
	return ""
}

func commentOut(section string) string {
	var text strings.Builder
	for line := range strings.Lines(section) {
		text.WriteString("# " + line)
	}
	return text.String()
}

// createAll creates either all of the files or none of them. A file with secrets is readable only by its owner. The
// parameter usual gives the permissions of the other files.
func createAll(files []mosquitto.File, usual os.FileMode) error {
	for i, f := range files {
		mode := usual
		if f.Secret {
			mode = 0o600
		}
		if err := CreateNew(f.Name, f.Text, mode, "choose another name, or remove the file"); err != nil {
			for _, written := range files[:i] {
				_ = os.Remove(written.Name) // the first error says what to do
			}
			return err
		}
	}
	return nil
}

// checkImported validates a newly imported configuration, and writes the outcome to w. If the configuration refers to
// missing files, that is reported but is not an error: the configuration may be meant for another machine. This is
// safe, because the broker refuses to start while the files are missing.
func checkImported(w io.Writer, parts []part.Part, file string) error {
	cfg, faults := config.Load(file, nil, nil, part.Settings(parts)...)
	if len(faults) > 0 {
		_, err := fmt.Fprintf(w, "myelin: %s was written, but cannot be used yet\n", file)
		return errors.Join(faults, err)
	}
	text := "can be used: myelin serve --config " + file
	if err := daemon.Check(cfg, parts, nil, w); err != nil {
		text = "cannot be used until these errors are corrected:\n" + err.Error()
	}
	_, err := fmt.Fprintf(w, "myelin: %s was written and %s\n", file, text)
	return err
}

func writeNotes(w io.Writer, r mosquitto.Result) error {
	for _, n := range r.Notes {
		if _, err := fmt.Fprintf(w, "%s\n    %s\n", n.Place(), n.Do); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(w, "myelin: %d lines read, %d notes\n", r.Lines, len(r.Notes))
	return err
}
