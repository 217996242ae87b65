package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

func storeCheckCommand(p Process) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "check [DIR]",
		Short: "Verify the data directory",
		Long: "Verify all checksums, records and references between records in the data directory.\n" +
			"Exit code 1: an error was found.\n\n" +
			"With --json each line is an object of type fault (with file, or key and of, and what), and the last one is a summary.",
		Example: "  myelin store check /var/lib/myelin",
		Args:    WantArgs(0, 1),
	}
	onData(c, p, func(dir string, _ []string) error {
		return withUnusedDir(c.Context(), dir, c.ErrOrStderr(), func(at string) error {
			return check(c.Context(), p.Parts, dir, at, asJSON, c.OutOrStdout())
		})
	})
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON lines")
	return c
}

// summaryLine is the last line of `myelin store check --json`.
type summaryLine struct {
	Type string `json:"type"` // "summary"
	Dir  string `json:"dir"`
	disk.Summary
}

// check verifies a store and prints the result. The parameter at is the directory to read: either dir itself, or a
// temporary copy of dir.
func check(ctx context.Context, parts []part.Part, dir, at string, asJSON bool, out io.Writer) error {
	w := bufio.NewWriter(phrase.Escaping(out))
	report := func(f disk.Fault) {
		if asJSON {
			_ = WriteJSON(w, disk.FaultLine{Type: "fault", Fault: f}) // Flush returns the error
			return
		}
		fmt.Fprint(w, faultText(f))
	}
	sum, err := disk.Check(ctx, at, nil, report)
	hint := cmp.Or(sum.Hint, "restore these history files from a backup, or continue without them; the rest is intact")
	for _, p := range parts {
		if err != nil || p.CheckData == nil {
			continue
		}
		err = p.CheckData(ctx, dir, at, func(f disk.Fault) {
			sum.Faults++
			report(f)
		})
	}
	if err != nil {
		return errors.Join(err, w.Flush())
	}
	if asJSON {
		_ = WriteJSON(w, summaryLine{"summary", dir, sum}) // as above
	} else {
		printSummary(w, dir, sum)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if sum.Faults > 0 {
		return withHint(fmt.Errorf("%s is damaged: %s", dir, phrase.Count(sum.Faults, "fault")), hint)
	}
	return nil
}

func printSummary(w io.Writer, dir string, s disk.Summary) {
	fmt.Fprintf(w, "%s: format version %d, %s with %d bytes\n", dir, s.Format, phrase.Count(s.Files, "table"), s.FileBytes)
	fmt.Fprintf(w, "%s, %s\n", phrase.Count(s.Sessions, "session"), phrase.Count(s.Subscriptions, "subscription"))
	fmt.Fprintf(w, "%s with %d bytes, queued %s with %d bytes in all\n", phrase.Count(s.Messages, "message"), s.MessageBytes,
		phrase.Count(s.Queued, "time"), s.QueuedBytes)
	fmt.Fprintf(w, "QoS 2: %s of publishers, %s in flight to clients\n",
		phrase.Count(s.Inbound, "identifier"), phrase.Count(s.Outbound, "message"))
	fmt.Fprintf(w, "%s with %d bytes\n", phrase.Count(s.Retained, "retained message"), s.RetainedBytes)
	if s.Tracked > 0 {
		fmt.Fprintf(w, "%s with %s\n", phrase.Count(s.Tracked, "tracked message"), phrase.Count(s.Outcomes, "recipient"))
	}
	if s.Records+s.AuditEntries > 0 {
		fmt.Fprintf(w, "catalog: %s, and an audit trail of %s\n",
			phrase.Count(s.Records, "record"), phrase.Count(s.AuditEntries, "change"))
	}
	if s.Torn > 0 {
		fmt.Fprintf(w, "%s at the end of a log were truncated by a crash; none of them was acknowledged\n", phrase.Count(s.Torn, "byte"))
	}
	if s.Leftovers > 0 {
		fmt.Fprintf(w, "%s of ended sessions and delivered messages, which the broker will delete\n", phrase.Count(s.Leftovers, "record"))
	}
	if s.Faults == 0 {
		fmt.Fprintln(w, "no faults found")
	}
}

func storeDumpCommand(p Process) *cobra.Command {
	var parts disk.Parts
	var secrets bool
	c := &cobra.Command{
		Use:   "dump [DIR]",
		Short: "Dump sessions, queues and retained messages as JSON lines",
		Long: "Write the contents of the data directory as JSON lines. Each object has a type:\n\n" +
			"  session   a session: subscriptions, expiry, will, QoS 2 state, size of its queue\n" +
			"  queued    a message queued for a session, or in flight to its client\n" +
			"  retained  a retained message\n" +
			"  tracked   a tracked message; only with the sessions and queues of all clients\n" +
			"  outcome   what became of that message for one recipient\n" +
			"  catalog   a stored user, role, token or key, or an audit entry; only with --secrets\n" +
			"  fault     unreadable data, also reported on standard error; the exit code is then 1\n" +
			"  begin     the first line of a full dump\n" +
			"  end       the last line of a full dump, required by `myelin store restore`\n\n" +
			"Each session's queued messages are in order, but different sessions are interleaved.\n" +
			"The payload is in payload if it is UTF-8, else in payload_base64. Times are in UTC, sizes in bytes, expiry and delay in " +
			"seconds.",
		Example: "  myelin store dump --sessions\n" +
			"  myelin store dump /var/lib/myelin --queues --client sensor-7",
		Args: WantArgs(0, 1),
	}
	onData(c, p, func(dir string, _ []string) error {
		if !parts.Sessions && !parts.Queues && !parts.Retained {
			parts.Sessions = true
			parts.Queues = true
			parts.Retained = parts.ClientID == ""
			parts.Catalog = parts.ClientID == ""
		}
		WarnIgnored(c, parts.Retained, "on retained messages", "client")
		parts.Catalog = parts.Catalog || secrets
		return withUnusedDir(c.Context(), dir, c.ErrOrStderr(), func(at string) error {
			return dump(c.Context(), at, parts, secrets, c.OutOrStdout(), c.ErrOrStderr())
		})
	})
	c.Flags().BoolVar(&parts.Sessions, "sessions", false, "dump sessions; without --sessions, --queues or --retained, dump everything")
	c.Flags().BoolVar(&parts.Queues, "queues", false, "queued messages")
	c.Flags().BoolVar(&parts.Retained, "retained", false, "dump retained messages")
	c.Flags().BoolVar(&secrets, "secrets", false, "include the catalog: stored users with their password hashes, roles, tokens and keys")
	c.Flags().StringVar(&parts.ClientID, "client", "", "dump only the session and queue for this client `identifier`")
	return c
}

// dump writes the contents of the store as JSON lines. Unreadable data is also reported on the notes writer, so that
// the user sees it even when the output is redirected.
//
// The catalog of users, roles, tokens and keys is included only if the parameter secrets is true. Otherwise a note says
// how many lines were omitted.
func dump(ctx context.Context, dir string, parts disk.Parts, secrets bool, out, notes io.Writer) error {
	v, err := disk.OpenDamaged(dir, nil)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(phrase.Escaping(out))
	faults := 0
	leftOut := 0
	empty := true
	frame := func(kind string) {
		if parts.Sessions && parts.Queues && parts.Retained && parts.ClientID == "" {
			_ = WriteJSON(w, disk.FrameLine{Type: kind}) // Flush returns the error
		}
	}
	frame("begin")
	err = v.Dump(ctx, parts, func(line any) error {
		empty = false
		if _, ok := line.(*disk.CatalogLine); ok && !secrets {
			leftOut++
			return nil
		}
		if f, ok := line.(*disk.FaultLine); ok {
			faults++
			fmt.Fprint(notes, "myelin: ", faultText(f.Fault))
		}
		return WriteJSON(w, line)
	})
	if err == nil {
		frame("end")
	}
	err = errors.Join(err, w.Flush(), v.Close())
	if err == nil && empty && parts.ClientID != "" {
		fmt.Fprintf(notes, "myelin: note: nothing was found for the client %q; --sessions alone lists all sessions\n", parts.ClientID)
	}
	if leftOut > 0 {
		fmt.Fprintf(notes, "myelin: note: the dump omits %s with stored users, roles, tokens and keys; --secrets includes them\n",
			phrase.Count(leftOut, "line"))
	}
	if err != nil || faults == 0 {
		return err
	}
	return withHint(fmt.Errorf("%s is damaged: %s; the dump contains the readable data", dir, phrase.Count(faults, "fault")),
		"`myelin store restore` creates a new data directory from the dump")
}

// faultText formats a fault as a line of text.
func faultText(f disk.Fault) string {
	switch {
	case f.File != "" && f.Of != "":
		return fmt.Sprintf("fault: file %s, %s: %s\n", f.File, f.Of, f.What)
	case f.File != "":
		return fmt.Sprintf("fault: file %s: %s\n", f.File, f.What)
	case f.Key != "":
		return fmt.Sprintf("fault: %s: %s (key %s)\n", f.Of, f.What, f.Key)
	case f.Of != "":
		return fmt.Sprintf("fault: %s: %s\n", f.Of, f.What)
	}
	return fmt.Sprintf("fault: %s\n", f.What)
}

// missing returns nil unless v has found damage in the store. In that case it returns an error that warns of incomplete
// output.
func missing(v *disk.View) error {
	if err := v.Damage(); err != nil {
		return fmt.Errorf("the output may be incomplete: %w", err)
	}
	return nil
}

func storeQueuesCommand(p Process) *cobra.Command {
	var asJSON bool
	limit := 20
	sort := "bytes"
	c := &cobra.Command{
		Use:   "queues [DIR]",
		Short: "Show the sessions with the largest queues",
		Long: "List the sessions with the largest queues: queued and in-flight messages, and the size of their topics and payloads.\n" +
			"A message counts once for each session.",
		Example: "  myelin store queues --sort messages --limit 5",
		Args:    WantArgs(0, 1),
	}
	onData(c, p, func(dir string, _ []string) error {
		sort = strings.ToLower(sort)
		if sort != "bytes" && sort != "messages" {
			return Usage(fmt.Sprintf("--sort: %q is not a valid choice", sort), "use bytes or messages")
		}
		if limit < 1 || limit > 10_000 {
			return Usage(fmt.Sprintf("--limit: %d is out of range", limit), "use 1 to 10000")
		}
		q, live, err := largestQueues(c.Context(), dir, limit, sort)
		if err != nil {
			return err
		}
		if asJSON {
			return WriteJSON(c.OutOrStdout(), q)
		}
		return printQueues(c.OutOrStdout(), q, live)
	})
	c.Flags().BoolVar(&asJSON, "json", false, "print one JSON object")
	c.Flags().IntVar(&limit, "limit", limit, "number of `sessions`, 1 to 10000")
	c.Flags().StringVar(&sort, "sort", sort, "sort by `bytes` or messages")
	return c
}

// largestQueues returns the sessions with the largest queues. It asks the broker if one is running, in which case live
// is true, and otherwise reads the data directory.
func largestQueues(ctx context.Context, dir string, limit int, sort string) (q api.Queues, live bool, err error) {
	client, live, err := running(ctx, dir)
	if err != nil {
		return q, live, err
	}
	if live {
		q, err = ask[api.Queues](ctx, client, "queues", map[string]any{"limit": limit, "sort": sort})
		return q, true, err
	}
	v, err := disk.OpenView(dir, nil)
	if err != nil {
		return q, false, storeHint(err, dir)
	}
	order := snapshot.ByBytes
	if sort == "messages" {
		order = snapshot.ByMessages
	}
	each := func(yield func(snapshot.SessionQueue)) {
		err = v.Holders(ctx, func(h disk.Holder) {
			yield(snapshot.SessionQueue{ClientID: h.ClientID, Messages: h.Messages, Bytes: h.Bytes})
		})
	}
	q = api.QueuesOf(snapshot.Queues(each, order, limit))
	return q, false, storeHint(errors.Join(err, missing(v), v.Close()), dir)
}

func printQueues(out io.Writer, q api.Queues, live bool) error {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "CLIENT\tMESSAGES\tBYTES\tCONNECTED")
	for _, h := range q.Top {
		is := "no"
		if h.Connected {
			is = "yes"
		}
		if !live {
			is = "-"
		}
		fmt.Fprintf(w, "%q\t%d\t%d\t%s\n", h.ClientID, h.Messages, h.Bytes, is)
	}
	fmt.Fprintf(w, "all %s\t%d\t%d\t\n", phrase.Count(q.Holders, "session"), q.Messages, q.Bytes)
	return w.Flush()
}
