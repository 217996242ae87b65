package cli

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestFlagsAcceptWordsInAnyCase(t *testing.T) {
	var level string
	c := new(cobra.Command)
	FlagGroup{command: c, set: c.Flags()}.Choice(&level, []string{"debug", "info"}, "log-level", "", "")
	if err := c.Flags().Set("log-level", "INFO"); err != nil || level != "info" {
		t.Errorf("got the level %q and %v, want info", level, err)
	}
	if got, err := parseTLSVersion("TLSv1.2"); got != "1.2" {
		t.Errorf("got the TLS version %q and %v, want 1.2", got, err)
	}
	if got, err := parseVersion("MQTTv5"); got != packet.V5 {
		t.Errorf("got the MQTT version %v and %v, want 5", got, err)
	}
	if got, err := parsePayloadFormat("Text"); got != 1 {
		t.Errorf("got the payload format %d and %v, want 1", got, err)
	}
}
