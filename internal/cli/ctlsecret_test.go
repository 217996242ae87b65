package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/server/api"
)

func TestFlagOfASecretKeepsItsDescription(t *testing.T) {
	c := new(cobra.Command)
	ParamFlag(c, api.Param{Name: "password", Secret: true, Doc: "The password, or the token."}, nil)
	if got := c.Flags().Lookup("password-file").Usage; !strings.Contains(got, "or the token") {
		t.Errorf("got %q, want the description of the parameter", got)
	}
}
