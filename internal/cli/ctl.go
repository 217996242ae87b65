package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/api"
	"github.com/myelin-mqtt/myelin/internal/clock"
	"github.com/myelin-mqtt/myelin/internal/config"
	"github.com/myelin-mqtt/myelin/internal/control"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/setting"
	"github.com/myelin-mqtt/myelin/internal/show"
)

func ctlCommand(p Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "ctl",
		Short: "Inspect and control a running broker",
		Long: "Inspect and control a running broker, with everything that its HTTP API offers.\n\n" +
			"By default this is the broker of this machine's configuration. It is reached through the socket in its " +
			"data directory, without a token.\n" +
			"A monitor without a broker is reached in the same way, if its folder monitor-data is here, or if --data " +
			"names the folder or --config its file.\n" +
			"For another machine use --url, and a token in a file or in MYELIN_CTL_TOKEN.",
		Example: "  myelin ctl clients --sort bytes --limit 10\n" +
			"  myelin ctl clients --sort publish_in --watch\n" +
			"  myelin ctl client sensor-7 --json\n" +
			"  myelin ctl clear-retained 'old/#' --dry-run",
		RunE: group,
		Args: cobra.ArbitraryArgs,
	}
	var last *cobra.Command
	for _, o := range api.Operations() {
		switch {
		case o.Need == api.Open: // for the web page
		case o.Command() != o.Name: // it follows its parent
			last.AddCommand(operationCommand(p, o))
		default:
			last = operationCommand(p, o)
			c.AddCommand(last)
		}
	}
	c.AddCommand(tokenCommand(p))
	return c
}

// reach contains the flags that locate the broker.
type reach struct {
	dataDir
	url, tokenFile, ca string
	env                []string
}

func (x *reach) with(c *cobra.Command, p Process) {
	x.withData(c, p)
	x.env = p.Env
	c.Flags().StringVar(&x.url, "url", x.variable("MYELIN_CTL_URL"),
		"`URL` of the HTTP server of a broker elsewhere (environment: MYELIN_CTL_URL)")
	c.Flags().StringVar(&x.tokenFile, "token-file", "", "`file` with the token for it (or set MYELIN_CTL_TOKEN to the token)")
	c.Flags().StringVar(&x.ca, "ca", "", "PEM `file` with the authorities to trust for its certificate, instead of the system's")
}

func (x *reach) variable(name string) string { return config.Getenv(x.env)(name) }

// monitorData is the default data folder of a monitor, beside its configuration file.
const monitorData = "monitor-data"

// ofMonitor returns the data folder of a monitor, if --config names a monitor's file, or "".
func (x *reach) ofMonitor() string {
	if x.file == "" || x.data != "" {
		return ""
	}
	text, err := os.ReadFile(x.file)
	if err != nil {
		return "" // reading it as a broker's file reports the error
	}
	dir, _ := monitor.DataIn(x.file, text)
	return dir
}

// caller returns the connection to the broker's API. If no directory is given and the operation is for a monitor, it
// may be a monitor that runs here without a broker.
func (x *reach) caller(ctx context.Context, o api.Operation) (*api.Caller, error) {
	if x.url == "" {
		if dir := x.ofMonitor(); dir != "" {
			return api.Local(dir), nil
		}
		dir, err := x.find(nil)
		if o.Monitors() && dir == config.Default().Data {
			if c, err := control.Dial(ctx, monitorData); err == nil {
				_ = c.Close() // it only tested whether the monitor runs
				dir = monitorData
			}
		}
		return api.Local(dir), err
	}
	if !strings.HasPrefix(x.url, "http://") && !strings.HasPrefix(x.url, "https://") {
		return nil, usage(fmt.Sprintf("--url: %q is not the URL of an HTTP server", x.url), "for example: https://broker.example:8090")
	}
	token := x.variable("MYELIN_CTL_TOKEN")
	if x.tokenFile != "" {
		text, err := os.ReadFile(x.tokenFile)
		if err != nil {
			return nil, fmt.Errorf("read token: %w", err)
		}
		token = string(text)
	}
	t := &http.Transport{Proxy: http.ProxyFromEnvironment}
	if x.ca != "" {
		text, err := os.ReadFile(x.ca)
		if err != nil {
			return nil, fmt.Errorf("read authorities: %w", err)
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("read authorities: %s has no PEM certificate", x.ca)
		}
		t.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	return api.Remote(x.url, strings.TrimSpace(token), t), nil
}

// operationCommand returns the command for an operation of the API. Parameters in the path become arguments, all others
// flags.
func operationCommand(p Process, o api.Operation) *cobra.Command {
	var x reach
	var asJSON, again bool
	every := 2 * time.Second
	use, values := o.Command(), map[string]func() any{}
	var args []api.Param
	least := 0
	c := &cobra.Command{Short: strings.TrimSuffix(strings.SplitN(o.Doc, ". ", 2)[0], "."), Long: o.Doc}
	for _, a := range o.Params {
		switch {
		case a.Arg && a.Required:
			use += " " + strings.ToUpper(a.Name)
			args, least = append(args, a), least+1
		case a.Arg:
			use += " [" + strings.ToUpper(a.Name) + "]"
			args = append(args, a)
		case a.Name != "cursor":
			values[a.Name] = paramFlag(c, a)
		}
	}
	c.Use = use[strings.IndexByte(o.Command(), ' ')+1:]
	for _, a := range args {
		c.Long += "\n\n" + strings.ToUpper(a.Name) + ": " + a.Doc
	}
	c.Args = func(c *cobra.Command, given []string) error {
		if len(given) >= least && len(given) <= len(args) {
			return nil
		}
		if c.HasSubCommands() {
			return group(c, given)
		}
		return usage(fmt.Sprintf("%s needs %s, got %d", c.CommandPath(), count(least, "argument"), len(given)),
			fmt.Sprintf("write `myelin ctl %s`", use))
	}
	c.RunE = func(c *cobra.Command, given []string) error {
		caller, err := x.caller(c.Context(), o)
		if err != nil {
			return err
		}
		told := map[string]any{}
		for name, value := range values {
			if c.Flags().Changed(flagName(name)) || c.Flags().Changed(flagName(name)+fromFile) {
				told[name] = value()
			}
		}
		for i, v := range given {
			told[args[i].Name] = v
		}
		if _, asked := values["who"]; asked && told["who"] == nil {
			if user := x.variable("USER"); user != "" { // the control socket does not identify users
				told["who"] = user
			}
		}
		if !again {
			return ctlFailed(call(c.Context(), caller, o, told, asJSON, c.OutOrStdout(), c.ErrOrStderr()))
		}
		if asJSON || every < 100*time.Millisecond {
			return usage("--watch updates a table, at most every 0.1 s, and prints no JSON",
				"leave out --json, or give a longer --interval")
		}
		w := redrawn{
			out:   c.OutOrStdout(),
			size:  screenOf(c.OutOrStdout(), p.Env),
			every: every,
			ask: func(ctx context.Context, out io.Writer) error {
				return call(ctx, caller, o, maps.Clone(told), false, out, io.Discard)
			},
		}
		return ctlFailed(w.run(c.Context()))
	}
	if o.Method == http.MethodGet && !o.Streams() {
		c.Flags().BoolVar(&again, "watch", false, "update the output until interrupted")
		c.Flags().DurationVar(&every, "interval", every, "time between two updates with --watch")
	}
	if !o.Streams() {
		c.Flags().BoolVar(&asJSON, "json", false, "print JSON; lists have one item per line")
	}
	x.with(c, p)
	return c
}

func flagName(name string) string { return strings.ReplaceAll(name, "_", "-") }

// paramFlag adds the flag for a parameter to a command, and returns a function that reads its value.
func paramFlag(c *cobra.Command, a api.Param) func() any {
	name, doc := flagName(a.Name), strings.TrimSuffix(strings.ReplaceAll(a.Doc, "`", ""), ".")
	if a.Secret { // other users of the machine see arguments
		var v secretFile
		c.Flags().Var(&v, name+fromFile, "`file` that holds the "+a.Name)
		return func() any { return v.text }
	}
	if a.Values != nil {
		doc += ": " + strings.Join(a.Values, ", ")
		defer func() {
			values := cobra.FixedCompletions(a.Values, cobra.ShellCompDirectiveNoFileComp)
			_ = c.RegisterFlagCompletionFunc(name, values) // fails only for an unknown flag
		}()
	}
	f := c.Flags()
	switch a.Kind {
	case reflect.TypeFor[bool]():
		v := f.Bool(name, false, doc)
		return func() any { return *v }
	case reflect.TypeFor[int](), reflect.TypeFor[int64]():
		if a.Size {
			v := parsed[int64]{kind: "size", parse: setting.ParseSize, such: "4096 or 1MiB", text: a.Default}
			f.Var(&v, name, doc)
			return func() any { return v.value }
		}
		var n int64
		_, _ = fmt.Sscan(a.Default, &n) // without a default it is 0
		if a.Name == "limit" {
			doc = "maximum number; 0: all"
		}
		v := f.Int64(name, n, doc)
		return func() any { return *v }
	case reflect.TypeFor[time.Duration]():
		v := parsed[time.Duration]{kind: "duration", such: "30d, 24h or 10m", parse: func(s string) (time.Duration, bool) {
			d, err := clock.ParseDuration(s)
			return d, err == nil
		}, text: a.Default}
		f.Var(&v, name, doc)
		return func() any { return v.value }
	}
	v := f.String(name, a.Default, doc)
	return func() any { return *v }
}

// fromFile ends the name of a flag that names the file of a secret.
const fromFile = "-file"

// secretFile is a flag that names a file and returns its content.
type secretFile struct{ name, text string }

// String, Set and Type implement pflag.Value.
func (f *secretFile) String() string { return f.name }

func (f *secretFile) Type() string { return "file" }

func (f *secretFile) Set(name string) error {
	b, err := os.ReadFile(name)
	f.name, f.text = name, strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), "\r")
	return err
}

// parsed is a flag value with its own parser, for kinds that pflag lacks or reads differently.
type parsed[T any] struct {
	kind, such string
	parse      func(s string) (T, bool)
	text       string
	value      T
}

// String, Set and Type implement pflag.Value.
func (p *parsed[T]) String() string { return p.text }

func (p *parsed[T]) Type() string { return p.kind }

func (p *parsed[T]) Set(s string) error {
	v, ok := p.parse(s)
	if !ok {
		return errors.New("for example: " + p.such)
	}
	p.text, p.value = s, v
	return nil
}

// pageMost is the maximum page size of the API.
const pageMost = 1000

// call calls the operation and prints the answer. For a list it fetches as many pages as requested.
func call(ctx context.Context, caller *api.Caller, o api.Operation, told map[string]any, asJSON bool, out, notes io.Writer) error {
	also, _ := told["sort"].(string)
	if by, _ := told["by"].(string); by != "" {
		also = "of"
	}
	print := printer{out: out, json: asJSON, also: also}
	if o.Streams() {
		err := closedPipe(caller.Copy(ctx, o, told, out))
		if o.Taps() && ctx.Err() != nil {
			return nil // the user has seen enough
		}
		return err
	}
	if o.Items() == nil {
		answer := reflect.New(o.Out)
		if err := caller.Call(ctx, o, told, answer.Interface()); err != nil {
			return err
		}
		return print.one(answer.Elem())
	}
	left, paged := int64(100), false
	for _, a := range o.Params {
		paged = paged || a.Name == "cursor"
	}
	if n, ok := told["limit"].(int64); ok {
		left = n
	}
	all := left == 0
	for {
		if paged {
			told["limit"] = min(left, pageMost)
			if all {
				told["limit"] = int64(pageMost)
			}
		}
		answer := reflect.New(o.Out)
		if err := caller.Call(ctx, o, told, answer.Interface()); err != nil {
			return errors.Join(err, print.flush())
		}
		items, next := answer.Elem().FieldByName("Items"), answer.Elem().FieldByName("Next").String()
		if err := print.rows(items); err != nil {
			return err
		}
		left -= int64(items.Len())
		if n, ok := answer.Elem().Interface().(interface{ Note() string }); ok && n.Note() != "" {
			fmt.Fprintln(notes, "myelin: note: "+show.Clean(n.Note()))
		}
		if next == "" || !all && left <= 0 {
			if next != "" {
				fmt.Fprintln(notes, "myelin: note: there are more; --limit 0 lists all")
			}
			return print.flush()
		}
		told["cursor"] = next
	}
}

// ctlFailed adds the exit code and a hint to an error of the API.
func ctlFailed(err error) error {
	var p api.Problem
	switch {
	case err == nil:
		return nil
	case errors.Is(err, control.ErrNotRunning):
		return &hinted{
			err:  err,
			hint: "start one with `myelin serve` or `myelin monitor`, name its data directory with --data, or give --url",
			code: exitNoConnection,
		}
	case errors.Is(err, fs.ErrPermission):
		return &hinted{err: err, hint: "run this as the user that the broker runs as, or with sudo", code: exitNoConnection}
	case !errors.As(err, &p):
		return failed(err)
	}
	code := exitFailure
	switch p.Status {
	case http.StatusBadRequest:
		code = exitUsage
	case http.StatusUnauthorized, http.StatusForbidden:
		code = exitNotAuthorized
	case http.StatusRequestEntityTooLarge, http.StatusInsufficientStorage, http.StatusTooManyRequests:
		code = exitLimit
	}
	return &hinted{err: err, hint: p.Hint, code: code}
}
