package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
)

// tokenCommand edits the token file of a running or stopped broker. It does not use the API: no token may create
// another one.
func tokenCommand(p Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "token",
		Short: "Manage tokens for the HTTP API",
		Long: "Edit the file of tokens for the HTTP API. It contains only their hashes. A running broker reads it when it changes.\n\n" +
			"Roles: read may look; operate may also disconnect clients, end sessions, remove retained messages and " +
			"publish; admin may do everything.",
	}
	role := "read"
	add := tokenEdit(p, "add NAME", "Create a token and print it", 1, func(c *cobra.Command, file string, args []string) error {
		r, err := api.ParseRole(role)
		if err != nil {
			return usage("--role: "+err.Error(), "write read, operate or admin")
		}
		secret, err := api.AddToken(file, args[0], r)
		if errors.Is(err, fs.ErrNotExist) {
			return withHint(err, "start the broker once to create its data directory, or set the file with `http.tokens`")
		}
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), secret)
		return err
	})
	add.Example = "  myelin ctl token add grafana --role read >grafana.token"
	add.Flags().StringVar(&role, "role", role, "`role`: read, operate or admin")
	complete(add, "role", "read", "operate", "admin")
	return parent(c, add, tokenEdit(p, "remove NAME", "Remove a token", 1, func(_ *cobra.Command, file string, args []string) error {
		err := api.RemoveToken(file, args[0])
		if errors.Is(err, api.ErrNoToken) {
			return withHint(fmt.Errorf("%s has no token %q", file, args[0]), "`myelin ctl token list` lists their names")
		}
		return err
	}), tokenEdit(p, "list", "List tokens by name", 0, func(c *cobra.Command, file string, _ []string) error {
		all, err := api.ReadTokens(file)
		if err != nil {
			return err
		}
		w := tabwriter.NewWriter(c.OutOrStdout(), 0, 8, 2, ' ', 0)
		fmt.Fprintln(w, "NAME\tROLE")
		for _, t := range all {
			fmt.Fprintf(w, "%s\t%s\n", t.Name, t.Role)
		}
		return w.Flush()
	}))
}

func tokenEdit(p Process, use, short string, args int, do func(c *cobra.Command, file string, args []string) error) *cobra.Command {
	var d dataDir
	c := &cobra.Command{Use: use, Short: short, Args: wantArgs(args, args)}
	c.RunE = func(c *cobra.Command, given []string) error {
		cfg, err := d.config()
		if err != nil {
			return err
		}
		file := daemon.TokenFile(cfg)
		if file == "" {
			return withHint(errors.New("the broker stores nothing on disk, so it has no token file"), "set one with `http.tokens`")
		}
		return do(c, file, given)
	}
	d.withData(c, p)
	return c
}
