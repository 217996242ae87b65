package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

func storeRestoreCommand(p Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "restore DUMP",
		Short: "Create a data directory from a dump",
		Long: "Create a data directory from the output of `myelin store dump` in the file DUMP; - is standard input.\n\n" +
			"The directory must be empty or not exist. The command restores the sessions with their users, subscriptions, wills, queues " +
			"and QoS 2 state, and the retained messages. A dump made with --secrets also restores stored users, roles, tokens and keys.\n" +
			"If a line is invalid, the command reports its number and the cause, and leaves the directory empty. An empty or truncated " +
			"dump also fails this way.",
		Example: "  myelin store dump /var/lib/damaged --secrets > dump.jsonl\n" +
			"  myelin store restore dump.jsonl --data /var/lib/restored",
		Args: OneArgument("the dump file", ""),
	}
	onData(c, p, func(dir string, args []string) error {
		to := restoreTarget{dir, args[0], p.Parts}
		if args[0] == "-" {
			return to.restore(c.Context(), stdin(c), c.OutOrStdout(), c.ErrOrStderr())
		}
		dump, err := openInput(c.Context(), args[0])
		if err != nil {
			return err
		}
		err = to.restore(c.Context(), background.Reader(c.Context(), dump), c.OutOrStdout(), c.ErrOrStderr())
		return errors.Join(err, dump.Close())
	})
	return c
}

// restoreTarget is the data directory that gets the dump of a file.
type restoreTarget struct {
	dir, file string
	parts     []part.Part
}

func (to restoreTarget) restore(ctx context.Context, dump io.Reader, out, notes io.Writer) error {
	dir := to.dir
	n, err := disk.Restore(ctx, dir, dump)
	for _, p := range to.parts {
		if err == nil && n.Records > 0 && p.Restored != nil { // it may have brought back users and tokens
			err = p.Restored(ctx, dir, to.file)
		}
	}
	if err != nil {
		return storeHint(fmt.Errorf("restore to %s: %w", dir, err), dir)
	}
	if n.Faults > 0 {
		fmt.Fprintf(notes, "myelin: note: the dump has %s about data that was unreadable when it was written\n",
			phrase.Count(n.Faults, "line"))
	}
	if n.Missing > 0 {
		fmt.Fprintf(notes, "myelin: note: %s queued for these sessions are missing from the dump\n", phrase.Count(n.Missing, "message"))
	}
	_, err = fmt.Fprintf(out, "%s: restored %s with %s, %s queued %s, and %s\n", dir,
		phrase.Count(n.Sessions, "session"), phrase.Count(n.Subscriptions, "subscription"),
		phrase.Count(n.Messages, "message"), phrase.Count(n.Queued, "time"), phrase.Count(n.Retained, "retained message"))
	if n.Tracked > 0 && err == nil {
		_, err = fmt.Fprintf(out, "%s: restored the outcomes of %s; those that waited at the time of the dump are delivered again\n",
			dir, phrase.Count(n.Tracked, "tracked message"))
	}
	if n.Records > 0 && err == nil {
		_, err = fmt.Fprintf(out, "%s: restored %s of the catalog; users and tokens that were revoked after the dump are valid again\n",
			dir, phrase.Count(n.Records, "record"))
	}
	return err
}
