package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/server/cluster/mesh"
)

func clusterCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "cluster",
		Short: "Prepare a cluster of brokers",
		Long:  "Prepare a cluster of brokers. `myelin ctl cluster` inspects and controls one that runs.",
	}
	return parent(c, &cobra.Command{
		Use:   "secret FILE",
		Short: "Write a new secret for the nodes of a cluster",
		Long: "Write a new secret for the nodes of a cluster. Copy the file to each node, and name it with --cluster-secret-file.\n" +
			"A program that has the secret can read and change all sessions and messages.",
		Example: "  myelin cluster secret cluster.secret",
		Args:    oneArgument("the name of a file", "write `myelin cluster secret cluster.secret`"),
		RunE: func(c *cobra.Command, args []string) error {
			secret := []byte(strings.TrimSpace(mesh.NewSecret()) + "\n")
			if err := createNew(args[0], secret, 0o600, "all nodes need the same secret; use this one, or name another file"); err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "wrote %s; copy it to each node\n", args[0])
			return nil
		},
	})
}
