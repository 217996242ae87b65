package cli

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/wire/tcp"
)

// reportSkipped prints which frames and connections were skipped and why, regardless of any filters.
func (i *inspection) reportSkipped() {
	for _, s := range i.decoder.Skipped() {
		i.printSkipped(s, "")
	}
	if d := i.decoder; d.Cut > 0 {
		i.warn("the snap length of %d bytes truncated %s; capture whole frames, for example with `tcpdump -s 0`",
			d.Snap, phrase.Grouped(phrase.Count(d.Cut, "frame")))
	}
	if n, ports := i.decoder.Unexamined(); n > 0 {
		verb := "were"
		if n == 1 {
			verb = "was"
		}
		_, _ = fmt.Fprintf(i.messages, "myelin: note: %s to %s %s not examined; add --port\n",
			phrase.Grouped(phrase.Count(n, "connection")), namePorts(ports), verb)
	}
}

// namePorts formats a list of ports for a message, as in "the ports 1884, 8084 and 8884". It names at most five, and
// counts the rest.
func namePorts(ports []uint16) string {
	const maxNamed = 5
	var names []string
	for _, p := range slices.Sorted(slices.Values(ports[:min(len(ports), maxNamed)])) {
		names = append(names, fmt.Sprint(p))
	}
	if len(ports) > maxNamed {
		names = append(names, phrase.Grouped(fmt.Sprint(len(ports)-maxNamed, " more")))
	}
	last := len(names) - 1
	if last == 0 {
		return "the port " + names[0]
	}
	return "the ports " + strings.Join(names[:last], ", ") + " and " + names[last]
}

func (i *inspection) printSkipped(s tcp.Skipped, when string) {
	level := "warning"
	if s.Harmless {
		level = "note"
	}
	_, _ = fmt.Fprintf(i.messages, "myelin: %s: skipped %s of %s%s: %s\n", level, phrase.Grouped(strconv.Itoa(s.Frames)),
		phrase.Grouped(phrase.Count(i.decoder.Frames, "frame")), when, s.Reason)
	if s.Advice != "" {
		_, _ = fmt.Fprintf(i.messages, "myelin: hint: %s\n", s.Advice)
	}
}

// warnEarly explains once why a running capture shows nothing, so that the user does not wait in vain.
func (i *inspection) warnEarly() {
	const enough = 10 // frames
	if !i.running || i.decoder.Segments > 0 {
		return
	}
	for _, s := range i.decoder.Skipped() {
		if s.Advice != "" && s.Frames >= enough {
			i.printSkipped(s, " so far")
			i.running = false
		}
	}
}

// readsPipe reports whether one of the inputs of inspect is a pipe.
func readsPipe(args []string, stdin io.Reader) bool {
	isPipe := func(info fs.FileInfo, err error) bool { return err == nil && info.Mode()&fs.ModeNamedPipe != 0 }
	if file, ok := stdin.(*os.File); ok && (len(args) == 0 || slices.Contains(args, "-")) && isPipe(file.Stat()) {
		return true
	}
	return slices.ContainsFunc(args, func(name string) bool { return isPipe(os.Stat(name)) })
}

// skippedExplains reports whether skipped frames, rather than a wrong port, are the likely reason that no MQTT packet
// was found.
func (i *inspection) skippedExplains() bool {
	return slices.ContainsFunc(i.decoder.Skipped(), func(s tcp.Skipped) bool {
		return !s.Harmless && (i.decoder.Segments == 0 || s.Advice != "")
	})
}
