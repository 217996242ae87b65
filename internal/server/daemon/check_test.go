package daemon

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

func TestCheckPrintsOnlyWarnings(t *testing.T) {
	check := func(_ config.Config, _ []string, log *slog.Logger) error {
		log.Info("certificate loaded")
		log.Warn("certificate expires soon")
		return nil
	}
	var warnings strings.Builder
	if err := Check(config.Default(), []part.Part{{Check: check}}, nil, &warnings); err != nil {
		t.Fatal(err)
	}
	got := warnings.String()
	if strings.Contains(got, "loaded") || !strings.Contains(got, "expires soon") {
		t.Errorf("got %q, want only the warning", got)
	}
}
