//go:build !unix

package cli

import "github.com/spf13/cobra"

func ownerOf(string) string { return "" }

func runAs(*cobra.Command, Process, string) (done bool, err error) {
	return false, Usage("--user is only supported on Unix", "run the command as that user")
}

func isReadOnly(string) bool { return false }
