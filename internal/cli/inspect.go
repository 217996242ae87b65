package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
	"github.com/myelin-mqtt/myelin/internal/wire/hextext"
	"github.com/myelin-mqtt/myelin/internal/wire/inspect"
	"github.com/myelin-mqtt/myelin/internal/wire/live"
)

// inspection holds the flags and the state of one run of `myelin inspect`.
type inspection struct {
	verbose, summary, stats, asJSON, showSecrets bool

	device, hex, keylog, filter, follow, write, version string
	ports                                               []uint

	out      *bufio.Writer
	messages io.Writer
	stop     context.CancelCauseFunc // ends a live capture after an error
	running  bool                    // the capture may still be running, and warnEarly has not warned

	decoder   *wire.Decoder
	keys      decrypt.Keys
	matches   *inspect.Filter
	follower  *inspect.Follower
	printer   *inspect.Printer
	json      *inspect.JSON
	summaries inspect.Summaries
	counts    inspect.Stats
	again     inspect.Reconnects
	warned    map[string]bool // the kinds of problems already warned about
	exporter  *inspect.Exporter
	exported  *bufio.Writer
	found     int  // packets and conversations
	followed  bool // a conversation has passed --follow
	err       error
}

func inspectCommand(Process) *cobra.Command {
	i := &inspection{warned: map[string]bool{}}
	c := &cobra.Command{
		Use:   "inspect [flags] [FILE...]",
		Short: "Decode MQTT packets from a capture file, a network interface or a hex dump",
		Long: "Print each MQTT packet in capture files (pcap and pcapng, optionally compressed), on a network interface, or in " +
			"hexadecimal\ntext, and a summary of each connection. Without FILE, or with -, standard input is read.\n\nFailed connections " +
			"show a reason and a hint, even before MQTT starts or in the TLS handshake. The end of the output\nlists the clients that " +
			"reconnect repeatedly.\n\nEach line shows the time, seconds since the previous line, the direction (-> from the client, <- " +
			"from the server), the\nclient, and the packet. PROXY headers, WebSocket and, with the keys, TLS are decoded. Passwords and " +
			"tokens are hidden.\n\nVariables of --filter: type, from, client, address, version, length, id, topic, qos, retain, dup, " +
			"payload, text, size,\nuser, filters, reason, failed, malformed. docs/reference/diagnosis.md explains them.",
		Example: "  myelin inspect home.pcapng\n" +
			"  myelin inspect -v --filter 'type == PUBLISH && topic startsWith \"home/\" && qos > 0' home.pcapng\n" +
			"  myelin inspect --follow kitchen --write kitchen.pcapng home.pcapng\n" +
			"  myelin inspect --summary home.pcapng\n" +
			"  myelin inspect --stats home.pcapng\n" +
			"  myelin inspect -v --hex '30 07 00 01 61 32 31 2e 35'\n" +
			"  sudo myelin inspect --interface eth0\n" +
			"  sudo myelin ctl tap --pcapng --payloads | myelin inspect\n" +
			"  sudo tcpdump -i eth0 -w - port 1883 | myelin inspect",
		RunE: i.run,
	}
	f := c.Flags()
	f.BoolVarP(&i.verbose, "verbose", "v", false, "print every field of each packet")
	f.BoolVar(&i.summary, "summary", false, "print only the summary of each connection")
	f.BoolVar(&i.stats, "stats", false, "print only statistics, at the end")
	f.BoolVar(&i.asJSON, "json", false, "print one JSON object per line")
	f.StringVar(&i.filter, "filter", "", "show only packets for which this `expression` is true")
	f.StringVar(&i.follow, "follow", "", "show only the `client` with this ID or address")
	f.StringVar(&i.write, "write", "", "also write the packets to this pcapng `file`, decrypted, for Wireshark")
	f.StringVarP(&i.device, "interface", "i", "", "capture from this network `interface`, or from any (Linux, needs root)")
	f.StringVar(&i.hex, "hex", "", "decode this hexadecimal `text`")
	f.StringVar(&i.keylog, "tls-keylog", "", "decrypt TLS with the keys in this `file`, as written by the clients' --tls-keylog")
	f.UintSliceVar(&i.ports, "port", nil, "additional MQTT `port` besides 1883 and 8883; can be repeated")
	f.StringVar(&i.version, "mqtt-version", "", "MQTT version for connections without a CONNECT: `5, 311 or 31` (default: guessed)")
	f.BoolVar(&i.showSecrets, "show-secrets", false, "show passwords and tokens")
	return c
}

func (i *inspection) run(c *cobra.Command, args []string) (err error) {
	if err := i.check(args, c.InOrStdin()); err != nil {
		return err
	}
	WarnIgnored(c, i.summary || i.stats, "with --summary or --stats", "verbose")
	WarnIgnored(c, i.summary && i.write == "", "with --summary; --follow selects a client", "filter")
	i.out = bufio.NewWriter(phrase.Escaping(c.OutOrStdout()))
	i.messages = c.ErrOrStderr()
	options, err := i.options()
	if err != nil {
		return err
	}
	if i.write != "" {
		var done func() error
		if done, err = i.openExport(args); err != nil {
			return err
		}
		defer func() { err = cmp.Or(err, ClosedPipe(done())) }()
	}
	i.decoder = wire.NewDecoder(options)
	i.running = i.device != "" || readsPipe(args, c.InOrStdin())
	switch {
	case i.device != "":
		err = i.live(c.Context())
	case i.hex != "":
		err = i.text("--hex", []byte(i.hex))
	case len(args) == 0:
		err = i.read("standard input", stdin(c))
	}
	for _, name := range args {
		if err == nil && name == "-" {
			err = i.read("standard input", stdin(c))
		} else if err == nil {
			err = i.file(c.Context(), name)
		}
	}
	i.decoder.Close()
	defer i.reportSkipped()               // last, where it is seen
	if errors.Is(err, context.Canceled) { // the statistics so far are printed
		err = Exit(exitInterrupted)
	}
	if (err == nil || errors.Is(err, errSilent)) && i.err == nil {
		i.finish()
	}
	return ClosedPipe(errors.Join(err, i.err, i.out.Flush()))
}

// check returns an error for flags that contradict each other.
func (i *inspection) check(args []string, in io.Reader) error {
	sources := 0
	for _, given := range []bool{i.device != "", i.hex != "", len(args) > 0} {
		if given {
			sources++
		}
	}
	switch {
	case sources > 1:
		return Usage("FILE, --interface and --hex cannot be combined", "use only one of them")
	case sources == 0 && isTerminal(in):
		return Usage("nothing to read", "specify a capture file, an --interface, or --hex; `myelin inspect --help` has examples")
	case i.summary && i.stats:
		return Usage("--summary and --stats cannot be combined", "remove one of them")
	case slices.ContainsFunc(i.ports, func(p uint) bool { return p == 0 || p > 65_535 }):
		return Usage("--port: expected numbers from 1 to 65535", "")
	}
	return nil
}

// options returns the options of the decoder.
func (i *inspection) options() (o wire.Options, err error) {
	o = wire.Options{Ports: wire.DefaultPorts(), Keys: &i.keys, ShowSecrets: i.showSecrets, Packet: i.packet, Note: i.note, End: i.end}
	for _, p := range i.ports {
		o.Ports = append(o.Ports, uint16(p))
	}
	if i.version != "" {
		if o.Version, err = parseVersion(i.version); err != nil {
			return o, Usage("--mqtt-version: "+err.Error(), "")
		}
	}
	if i.filter != "" {
		if i.matches, err = inspect.NewFilter(i.filter); err != nil {
			return o, Usage("--filter: "+err.Error(), `for example: 'type == PUBLISH && topic startsWith "home/"'`)
		}
		i.matches.Warn = func(text string) { i.warn("%s", text) }
	}
	if i.keylog != "" {
		if err := i.readKeys(); err != nil {
			return o, err
		}
	}
	if i.asJSON {
		i.json = &inspect.JSON{To: i.out, Fields: i.verbose}
	} else {
		i.printer = &inspect.Printer{To: i.out, Fields: i.verbose}
	}
	if i.follow != "" {
		i.follower = &inspect.Follower{Client: i.follow, Next: i.selected}
	}
	return o, nil
}

// maxKeyLog is the maximum size of a TLS key log, in bytes.
const maxKeyLog = 256 << 20

// readKeys reads the key log. For a live capture the file stays open, because clients append to it.
func (i *inspection) readKeys() error {
	file, err := os.Open(i.keylog)
	if err != nil {
		return fileError(err)
	}
	b, err := readAll(file, maxKeyLog)
	if err != nil {
		return errors.Join(fmt.Errorf("read %s: %w", i.keylog, err), file.Close())
	}
	if i.device != "" {
		i.keys.Add(b)
		i.keys.More = func() []byte {
			more, _ := readable.All(file, maxKeyLog) // without it, the connection stays encrypted, which is reported
			return more
		}
		return nil
	}
	text, _ := readable.Text(b) // lines that are not understood are ignored
	if i.keys.Add(text) == 0 {
		i.warn("%s has no keys in SSLKEYLOGFILE format", i.keylog)
	}
	return file.Close()
}

func (i *inspection) warn(format string, args ...any) {
	_, _ = fmt.Fprintf(i.messages, "myelin: warning: "+format+"\n", args...)
}

// openExport creates the pcapng file for --write. The returned function flushes and closes the file.
func (i *inspection) openExport(inputs []string) (done func() error, err error) {
	if slices.ContainsFunc(inputs, func(name string) bool { return sameFile(name, i.write) }) {
		return nil, Usage(fmt.Sprintf("--write: %s is also an input file", i.write), "choose another name")
	}
	file, err := secret.CreateFile(i.write, os.O_TRUNC)
	if err != nil {
		return nil, fileError(err)
	}
	i.exported = bufio.NewWriter(file)
	if i.exporter, err = inspect.NewExporter(i.exported); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return func() error { return errors.Join(i.exported.Flush(), file.Close()) }, nil
}

func (i *inspection) file(ctx context.Context, name string) error {
	file, err := openInput(ctx, name)
	if err != nil {
		return fileError(err)
	}
	defer file.Close() //nolint:errcheck // it was only read
	return i.read(name, background.Reader(ctx, file))
}

// maxText is the maximum size of hexadecimal input, in bytes.
const maxText = 64 << 20

// read decodes a capture or hexadecimal text.
func (i *inspection) read(name string, in io.Reader) error {
	b := bufio.NewReaderSize(in, 64<<10)
	start, _ := b.Peek(4) // an error appears again
	if !capture.IsCapture(start) {
		text, err := readAll(b, maxText)
		if err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
		if len(text) == 0 {
			return withHint(fmt.Errorf("%s is empty", name), "was the capture stopped too early?")
		}
		return i.text(name, text)
	}
	r, err := capture.NewReader(b)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	r.Secrets = func(keylog []byte) { i.keys.Add(keylog) }
	for i.err == nil {
		if b.Buffered() == 0 { // a program may still be writing the capture
			i.flush()
		}
		record, err := r.Next()
		switch {
		case err == io.EOF:
			return nil
		case errors.Is(err, io.ErrUnexpectedEOF):
			i.warn("%s ends in the middle of a frame: the capture is truncated", name)
			return nil
		case err != nil:
			return fmt.Errorf("%s: %w", name, err)
		}
		i.decoder.Frame(record)
	}
	return nil
}

// text decodes hexadecimal text.
func (i *inspection) text(name string, text []byte) error {
	utf8, err := readable.Text(text)
	if err != nil {
		err = errors.New("it is not UTF-8")
	}
	var (
		frames []hextext.Frame
		blocks [][]byte
	)
	if err == nil {
		frames, err = hextext.Tcpdump(string(utf8), time.Now())
	}
	if err == nil && frames == nil {
		blocks, err = hextext.Parse(string(utf8))
	}
	if err != nil {
		return withHint(fmt.Errorf("%s is neither a capture (pcap, pcapng) nor hexadecimal text: %w", name, err),
			"unpack an archive first; editcap converts other capture formats, and `xxd FILE` converts raw bytes to hex")
	}
	for _, f := range frames {
		i.decoder.Dumped(f.Time, f.Data)
	}
	for _, b := range blocks {
		i.decoder.Bytes(b)
	}
	return nil
}

// live captures until the command is interrupted.
func (i *inspection) live(ctx context.Context) error {
	NeedsToStop(ctx, 30*time.Second) // to finish the report and the file of a capture that cannot be repeated
	ctx, i.stop = context.WithCancelCause(ctx)
	defer i.stop(nil)
	ready := func() { _, _ = fmt.Fprintf(i.messages, "myelin: capturing on %s until interrupted\n", i.device) }
	dropped, err := live.Run(ctx, i.device, ready, func(r capture.Record) {
		i.decoder.Frame(r)
		i.flush()
	})
	if dropped > 0 {
		i.warn("%d frames were dropped because they arrived faster than they could be decoded", dropped)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission):
		return withHint(fmt.Errorf("capture: %w", err), "use sudo, or grant Myelin CAP_NET_RAW")
	case errors.Is(err, live.ErrUnsupported):
		return withHint(err, "use `tcpdump -i "+i.device+" -w - | myelin inspect`")
	}
	return withHint(fmt.Errorf("capture: %w", err), "`ip link` lists the interfaces")
}

// flush flushes the buffered output and the export file.
func (i *inspection) flush() {
	i.fail(i.out.Flush())
	i.warnEarly()
	if i.exported != nil {
		i.fail(i.exported.Flush())
	}
}

// fail records the first non-nil error, and stops the command.
func (i *inspection) fail(err error) {
	if err != nil && i.err == nil {
		i.err = err
		if i.stop != nil {
			i.stop(err)
		}
	}
}

// packet is the decoder's callback for each MQTT packet.
func (i *inspection) packet(x *wire.Packet) {
	i.found++
	if i.exporter != nil {
		i.exporter.Observe(x)
	}
	i.summaries.Packet(x)
	if i.follower != nil {
		i.fail(i.follower.Packet(x))
	} else {
		i.fail(i.selected(x))
	}
}

// selected handles a packet that has passed --follow. If the packet also matches --filter, it is exported and printed
// or counted.
func (i *inspection) selected(x *wire.Packet) (err error) {
	if i.matches != nil && !i.matches.Match(x) {
		return nil
	}
	if i.exporter != nil {
		if err := i.exporter.Packet(x); err != nil {
			return fmt.Errorf("write %s: %w", i.write, err)
		}
	}
	switch {
	case i.stats:
		return i.counts.Packet(x)
	case i.summary:
		return nil
	case i.json != nil:
		return i.json.Packet(x)
	}
	return i.printer.Packet(x)
}

// follows reports whether a conversation passes --follow.
func (i *inspection) follows(c *wire.Conversation) bool {
	return i.follower == nil || i.follower.Follows(c)
}

// warnOfHidden warns about problems in a conversation that the user would not see because of --filter or --follow. Such
// a problem may explain why expected packets are missing. Each kind of problem is reported once.
func (i *inspection) warnOfHidden(c *wire.Conversation) {
	filtered := i.matches != nil && !i.summary && !i.stats
	alreadyShown := i.follows(c) && !filtered
	otherClient := !i.follows(c) && c.ID != ""
	if alreadyShown || otherClient {
		return
	}
	for _, p := range c.Problems {
		if !i.warned[p.Kind] && (p.Limit || c.Last.IsZero()) {
			i.warned[p.Kind] = true
			i.warn("%v -> %v: %s (--summary shows details and any further failures)", c.Client, c.Server, phrase.Printable(p.Text))
		}
	}
}

func (i *inspection) note(c *wire.Conversation, at time.Time, text string) {
	i.warnOfHidden(c)
	switch {
	case i.stats || i.summary || i.matches != nil || !i.follows(c):
	case i.json != nil:
		i.fail(i.json.Note(c, at, text))
	default:
		i.fail(i.printer.Note(c, at, text))
	}
}

// end is the decoder's callback for the end of a conversation.
func (i *inspection) end(c *wire.Conversation) {
	i.found++
	s := i.summaries.End(c)
	i.warnOfHidden(c)
	if i.exporter != nil {
		i.fail(i.exporter.End(c))
	}
	if i.follower != nil {
		i.follower.End(c)
	}
	if !i.follows(c) {
		return
	}
	i.followed = true
	i.counts.End(c, i.matches == nil)
	if i.stats || (i.matches != nil && !i.summary) || !c.Client.IsValid() {
		return
	}
	i.again.End(s)
	if i.json != nil {
		i.fail(i.json.Conversation(s))
		return
	}
	_, err := i.out.WriteString(s.Text())
	i.fail(err)
}

// finish prints the closing statistics or the list of reconnecting clients, and warns if no MQTT was found.
func (i *inspection) finish() {
	var text string
	switch {
	case i.stats && i.json != nil:
		i.fail(i.json.Stats(&i.counts))
	case i.stats:
		text = i.counts.Text()
	case (i.matches != nil && !i.summary) || i.decoder.Frames == 0: // no summary has the numbers
		for _, line := range i.counts.Missing() {
			i.warn("%s", line)
		}
	case i.json != nil:
		for _, x := range i.again.Clients() {
			i.fail(i.json.Reconnecting(x))
		}
	default:
		text = i.again.Text()
	}
	_, err := i.out.WriteString(text)
	i.fail(err)
	if i.follower != nil && !i.followed {
		i.warn("--follow: no client in the capture has the ID or address %q", i.follow)
	}
	if i.found > 0 || i.device != "" || i.skippedExplains() {
		return
	}
	if c := i.decoder.OtherTLS; c != nil {
		p := c.Problems[0]
		i.warn("no MQTT packets found; the connection to %v may be MQTT, but: %s", c.Server, strings.TrimSuffix(p.Text+"; "+p.Advice, "; "))
		return
	}
	ports := make([]string, 0, 4)
	for _, p := range append([]uint{1883, 8883}, i.ports...) {
		ports = append(ports, fmt.Sprint(p))
	}
	i.warn("no MQTT packets found; %d of %d frames are TCP, and the MQTT ports are %s (--port adds others)",
		i.decoder.Segments, i.decoder.Frames, strings.Join(ports, ", "))
}
