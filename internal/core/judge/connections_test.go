package judge

import (
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestAnAdministratorsActionIsNoFault(t *testing.T) {
	var endings recent.Endings
	for range 2 * FewBreaks {
		x := recent.Ending{Cause: cause.Cause{Kind: cause.ThrownOut, Code: packet.NotAuthorized, Text: cause.Revoked}}
		x.ClientID = "pump"
		x.Messages = 1
		endings.All = append(endings.All, x)
	}
	if got := Connections(endings, time.Time{}, func(string) Holder { return Holder{} }); len(got) > 0 {
		t.Errorf("got %+v, want no finding", got)
	}
}
