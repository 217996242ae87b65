package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/cluster/mesh"
)

func clusterCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "cluster",
		Short: "Prepare a cluster of brokers",
		Long:  "Prepare a cluster of brokers. `myelin ctl cluster` inspects and controls one that runs.",
		RunE:  group,
		Args:  cobra.ArbitraryArgs,
	}
	c.AddCommand(&cobra.Command{
		Use:   "secret FILE",
		Short: "Write a new secret for the nodes of a cluster",
		Long: "Write a new secret for the nodes of a cluster. Copy the file to each node, and name it with --cluster-secret-file.\n" +
			"A program that has the secret can read and change all sessions and messages.",
		Example: "  myelin cluster secret cluster.secret",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage("myelin cluster secret needs the name of a file", "write `myelin cluster secret cluster.secret`")
			}
			if err := writeSecret(args[0]); err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "wrote %s; copy it to each node\n", args[0])
			return nil
		},
	})
	return c
}

func writeSecret(name string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		const hint = "all nodes need the same secret; use this one, or name another file"
		return &hinted{err: fmt.Errorf("%s exists", name), hint: hint, code: exitFailure}
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, strings.TrimSpace(mesh.NewSecret()))
	return errors.Join(err, f.Sync(), f.Close())
}
