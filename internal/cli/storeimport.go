package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/mosquitto/mosquittodb"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

func storeImportCommand(p Process) *cobra.Command {
	var o mosquittodb.Options
	var localIDs map[string]string
	c := &cobra.Command{
		Use:   "import mosquitto.db",
		Short: "Import sessions and messages from Mosquitto",
		Long: "Add Mosquitto's retained messages, sessions, subscriptions and queued messages to the data directory. Stop both brokers " +
			"first.\n\n" +
			"mosquitto.db is the file that Mosquitto saves with `persistence true`, usually in /var/lib/mosquitto. It is not changed.\n" +
			"The bridges in the configuration take over the queues of Mosquitto's bridges with the same client IDs.\n" +
			"Existing sessions are kept. Existing retained messages are replaced only if Mosquitto's are newer.\n" +
			"The command lists what it skips and why. If an error occurs, the data directory is left unchanged.",
		Example: "  myelin store import /var/lib/mosquitto/mosquitto.db\n" +
			"  myelin store import mosquitto.db --data /var/lib/myelin",
		Args: OneArgument("Mosquitto's persistence file", "for example /var/lib/mosquitto/mosquitto.db"),
	}
	var d dataDir
	d.withData(c, p)
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := d.config()
		if err != nil {
			return err
		}
		if o.Bridges, err = bridgesToImport(p.Parts, cfg, localIDs); err != nil {
			return err
		}
		NeedsToStop(c.Context(), 10*time.Second) // to remove incomplete files
		return importMosquitto(c.Context(), args[0], cfg.Data, o, c.OutOrStdout(), c.ErrOrStderr())
	}
	c.Flags().StringToStringVar(&localIDs, "bridge", nil,
		"give a bridge the queue of a session in the file, as `NAME=ID`; needed if Mosquitto's bridge has a local_clientid")
	c.Flags().BoolVar(&o.TrustClientIDs, "trust-client-ids", false,
		"give each session and its queue to the first client with its client ID, regardless of the user; needed for queues from "+
			"Mosquitto 1.6.11 and older")
	c.Flags().BoolVar(&o.SkipDamaged, "skip-damaged", false, "import the readable parts of a damaged file, and list the rest")
	return c
}

// bridgesToImport returns the bridges of a configuration. localIDs has the value of --bridge.
func bridgesToImport(parts []part.Part, cfg config.Config, localIDs map[string]string) (all []mosquittodb.Bridge, _ error) {
	for _, p := range parts {
		if p.Bridges == nil {
			continue
		}
		for _, b := range p.Bridges(cfg) {
			all = append(all, mosquittodb.Bridge{Name: b.Name, ClientID: b.ClientID, LocalID: localIDs[b.Name], Notes: b.Notes})
		}
	}
	for name := range localIDs {
		if !slices.ContainsFunc(all, func(b mosquittodb.Bridge) bool { return b.Name == name }) {
			return nil, Usage(fmt.Sprintf("--bridge: the configuration has no bridge %q", name), "name its file with --config")
		}
	}
	return all, nil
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
	for _, b := range r.Bridges {
		if _, err := fmt.Fprintf(out, "bridge %s: %s\n", b.Name, phrase.Count(b.Queued, "queued message")); err != nil {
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
