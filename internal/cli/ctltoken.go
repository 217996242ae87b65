package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/control"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
)

// tokenCommand returns `myelin ctl token`. The command edits the broker's store if a running broker keeps its tokens
// there, and the token file otherwise.
func tokenCommand(p Process) *cobra.Command {
	c := &cobra.Command{
		Use: "token",
		Long: "Manage tokens for the HTTP API. A running broker with identity.enabled keeps the tokens in its store, for all nodes. " +
			"Otherwise, add writes to a file, which a running broker reloads. Only token hashes are stored. list and remove also work on " +
			"the stored tokens of a stopped broker.\n\n" +
			"Roles: read is view only; operate can also disconnect clients, end sessions, remove retained messages and publish; admin " +
			"has full access; provision manages the stored users selected by --users and --grants.\n\n" +
			"With --user, the token has no role. It can only publish, request, and list or withdraw outcomes, " +
			"with that user's topic rights.",
	}
	role := "read"
	user := ""
	names := []string(nil)
	grants := []string(nil)
	add := tokenEdit(p, "add NAME", "Create a token and print it", 1, func(t tokenPlace, args []string) error {
		r, err := api.ParseRole(role)
		switch provisions := role == api.Provision.String(); {
		case t.c.Flags().Changed("user") && (user == "" || t.c.Flags().Changed("role")):
			return Usage("--user needs a name, and cannot be combined with --role", "the token has only that user's rights")
		case user != "" && t.store == nil:
			return withHint(errors.New("the token of a user can only be kept in the store"), "start the broker with identity.enabled")
		case provisions && t.store == nil:
			return withHint(errors.New("provision tokens can only be kept in the store"), "start the broker with identity.enabled")
		case !provisions && err != nil:
			return Usage("--role: "+err.Error(), "use read, operate, admin or provision")
		case !provisions && len(names)+len(grants) > 0:
			return Usage("--users and --grants do not limit the role "+role, "add --role provision")
		}
		var x api.NewToken
		if t.store != nil {
			params := map[string]any{"name": args[0], "role": role, "users": names, "grants": grants}
			if user != "" {
				delete(params, "role")
				params["user"] = user
			}
			err = t.call("token-add", params, &x)
		} else if x.Token, err = api.AddToken(t.file, args[0], r); errors.Is(err, fs.ErrNotExist) {
			err = withHint(err, "start the broker once to create its data directory, or set the file with `http.tokens`")
		}
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintln(t.c.OutOrStdout(), x.Token); err != nil {
			return answerLost("token-add", err)
		}
		return nil
	})
	add.Example = "  myelin ctl token add grafana --role read >grafana.token"
	add.Flags().Var(singleText(add, &role, "role"), "role", "`role`: read, operate, admin or provision")
	add.Flags().Var(singleText(add, &user, "user"), "user", "stored `user` whose topic rights the token has, instead of a role")
	add.Flags().StringSliceVar(&names, "users", nil, "`names` of the users that a provision token manages; * matches any text")
	add.Flags().StringSliceVar(&grants, "grants", nil, "`roles` that a provision token may grant")
	complete(add, "role", "read", "operate", "admin", "provision")
	return Parent(c, add, tokenEdit(p, "remove NAME", "Remove a token", 1, removeToken),
		tokenEdit(p, "list", "List tokens by name", 0, listTokens))
}

// tokenPlace describes where a broker keeps its API tokens: in a file, in its store, or both.
type tokenPlace struct {
	c      *cobra.Command
	parts  []part.Part
	file   string            // the token file; empty for a remote broker
	store  *api.Caller       // the API of a running broker that stores tokens, or nil
	listed []api.ListedToken // the tokens that the running broker has listed
	data   string            // the data directory, if no broker runs on it
}

func (t tokenPlace) call(name string, params map[string]any, answer any) error {
	o, _ := api.Find(part.Operations(t.parts), name)
	return CtlFailed(t.store.Call(t.c.Context(), o, params, answer))
}

func removeToken(t tokenPlace, args []string) error {
	if t.file == "" || slices.ContainsFunc(t.listed, func(x api.ListedToken) bool { return x.Name == args[0] && x.Stored }) {
		return t.call("token-remove", map[string]any{"name": args[0]}, new(api.RemovedName))
	}
	inFile := api.RemoveToken(t.file, args[0])
	if inFile != nil && !errors.Is(inFile, api.ErrNoToken) {
		return inFile
	}
	stored, err := t.storedTokens() // it may be in both
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(stored, func(x api.ListedToken) bool { return x.Name == args[0] }):
		return storeHint(t.keeper().RemoveToken(t.c.Context(), t.data, args[0]), t.data)
	case inFile != nil:
		return withHint(fmt.Errorf("there is no token %q", args[0]), "`myelin ctl token list` lists their names")
	}
	return nil
}

// keeper returns the component in t.parts that manages stored API tokens. It panics if there is none. Call it only if
// t.data is set, which guarantees that the component exists.
func (t tokenPlace) keeper() part.Part {
	return t.parts[slices.IndexFunc(t.parts, func(p part.Part) bool { return p.Tokens != nil })]
}

// storedTokens returns the tokens in the store of a stopped broker or node.
func (t tokenPlace) storedTokens() ([]api.ListedToken, error) {
	if t.data == "" {
		return nil, nil
	}
	all, err := t.keeper().Tokens(t.c.Context(), t.data)
	if errors.Is(err, disk.ErrInCluster) {
		all, err = t.tokensOfNode()
	}
	if err != nil {
		return nil, storeHint(fmt.Errorf("read the stored tokens: %w", err), t.data)
	}
	return all, nil
}

// tokensOfNode returns the tokens of a stopped cluster node. It reads them from a temporary backup, because the latest
// changes are only in the cluster's log.
func (t tokenPlace) tokensOfNode() (_ []api.ListedToken, err error) {
	tmp, err := os.MkdirTemp("", "myelin-tokens-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	backup := filepath.Join(tmp, "backup")
	if err := backUpNode(t.c.Context(), t.parts, t.data, backup, io.Discard, io.Discard); err != nil {
		return nil, err
	}
	return t.keeper().Tokens(t.c.Context(), backup)
}

func listTokens(t tokenPlace, _ []string) error {
	if t.store == nil {
		inFile, err := api.ReadTokens(t.file)
		if err != nil {
			return err
		}
		if t.listed, err = t.storedTokens(); err != nil {
			return err
		}
		for _, x := range inFile {
			t.listed = append(t.listed, api.ListedToken{Name: x.Name, Role: x.Role.String()})
		}
		slices.SortFunc(t.listed, func(a, b api.ListedToken) int { return strings.Compare(a.Name, b.Name) })
	}
	w := tabwriter.NewWriter(t.c.OutOrStdout(), 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tROLE")
	for _, x := range t.listed {
		if x.User != "" {
			x.Role += " " + x.User
		}
		if len(x.Users) > 0 {
			x.Role += " (users " + strings.Join(x.Users, ", ") + "; grants " + strings.Join(x.Grants, ", ") + ")"
		}
		fmt.Fprintf(w, "%s\t%s\n", show.Clean(x.Name), show.Clean(x.Role))
	}
	return w.Flush()
}

func tokenEdit(p Process, use, short string, args int, do func(t tokenPlace, args []string) error) *cobra.Command {
	var x brokerLocator
	c := &cobra.Command{Use: use, Short: short, Args: WantArgs(args, args)}
	c.RunE = func(c *cobra.Command, given []string) error {
		t, err := x.tokens(c)
		if err != nil {
			return err
		}
		return do(t, given)
	}
	x.with(c, p)
	return c
}

// tokens finds out where the broker keeps its API tokens. It contacts a remote broker only if --url is on the command
// line.
//
// It ignores MYELIN_CTL_URL. A user may have set that variable for other commands before creating the first token, and
// a remote call would fail without a token.
func (x *brokerLocator) tokens(c *cobra.Command) (t tokenPlace, err error) {
	t.c = c
	t.parts = x.parts
	stores := c.Flags().Changed("url")
	data := ""
	if !stores {
		cfg, err := x.config()
		if err != nil {
			return t, err
		}
		t.file = daemon.TokenFile(cfg)
		x.url = ""
		stores = cfg.StoredUsers
		if t.file == "" {
			return t, withHint(errors.New("the broker stores nothing on disk, so it has no token file"), "set one with `http.tokens`")
		}
		if cfg.Durability != "memory" {
			data = cfg.Data
		}
	}
	o, ok := api.Find(part.Operations(x.parts), "token-list")
	if !ok && t.file == "" {
		return t, errors.New("this build does not support stored tokens")
	} else if !ok {
		return t, nil
	}
	caller, err := x.caller(c.Context(), o)
	if err != nil {
		return t, err
	}
	var page api.Page[api.ListedToken]
	switch err := caller.Call(c.Context(), o, nil, &page); {
	case err == nil:
		t.store = caller
		t.listed = page.Items
	case x.url != "" || (stores && !errors.Is(err, control.ErrNotRunning)):
		return t, CtlFailed(err)
	case errors.Is(err, control.ErrNotRunning):
		t.data = data
	}
	return t, nil
}
