package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/mosquitto/mosquittodb"
)

func storeImportCommand(p Process) *cobra.Command {
	var o mosquittodb.Options
	c := &cobra.Command{
		Use:   "import mosquitto.db",
		Short: "Import sessions and messages from Mosquitto",
		Long: "Add Mosquitto's retained messages, sessions, subscriptions and queued messages to the data directory. Stop both brokers " +
			"first.\n\n" +
			"mosquitto.db is the file that Mosquitto saves with `persistence true`, usually in /var/lib/mosquitto. It is not changed.\n" +
			"Existing sessions are kept. Existing retained messages are replaced only if Mosquitto's are newer.\n" +
			"The command lists what it skips and why. If an error occurs, the data directory is left unchanged.",
		Example: "  myelin store import /var/lib/mosquitto/mosquitto.db\n" +
			"  myelin store import mosquitto.db --data /var/lib/myelin",
		Args: OneArgument("Mosquitto's persistence file", "for example /var/lib/mosquitto/mosquitto.db"),
	}
	onData(c, p, func(dir string, args []string) error {
		return importMosquitto(c.Context(), args[0], dir, o, c.OutOrStdout(), c.ErrOrStderr())
	})
	c.Flags().BoolVar(&o.TrustClientIDs, "trust-client-ids", false,
		"give each session and its queue to the first client with its client ID, regardless of the user; needed for queues from "+
			"Mosquitto 1.6.11 and older")
	c.Flags().BoolVar(&o.SkipDamaged, "skip-damaged", false, "import the readable parts of a damaged file, and list the rest")
	return c
}

func importMosquitto(ctx context.Context, file, dir string, o mosquittodb.Options, out, notes io.Writer) error {
	r, err := mosquittodb.Import(ctx, file, dir, o)
	var wrong *mosquittodb.FileError
	var damage *mosquittodb.DamageError
	var used *disk.InUseError
	switch {
	case errors.As(err, &damage):
		return errors.Join(printDamage(notes, damage), withHint(err, damage.Hint()))
	case errors.As(err, &wrong):
		return withHint(err, wrong.Hint)
	case errors.As(err, &used):
		return withHint(err, "stop the broker first, and start it again afterwards")
	case err != nil:
		return storeHint(err, dir)
	}
	if err := printDamage(out, &r.Damage); err != nil {
		return err
	}
	for _, l := range r.Left {
		if _, err := fmt.Fprintf(out, "not imported: %s (%s)\n", phrase.Count(l.N, l.What), l.Why); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintf(out, "%s: imported %s, and %s with %s and %s\n", dir,
		phrase.Count(r.Retained, "retained message"), phrase.Count(r.Sessions, "session"), phrase.Count(r.Subscriptions, "subscription"),
		phrase.Count(r.Queued, "queued message"))
	return err
}

// printDamage lists the unreadable parts of a file.
func printDamage(w io.Writer, d *mosquittodb.DamageError) error {
	for _, f := range d.Faults {
		if _, err := fmt.Fprintf(phrase.Escaping(w), "damaged: %v\n", f); err != nil {
			return err
		}
	}
	if more := d.N - len(d.Faults); more > 0 {
		_, err := fmt.Fprintf(w, "damaged: %s more\n", phrase.Count(more, "place"))
		return err
	}
	return nil
}
