package alert

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

func TestFingerprintFollowsTheReasonCode(t *testing.T) {
	refused := &probe.Result{Code: new(uint8(0x86))}
	for code, want := range map[uint8]bool{0x86: true, 0x87: false} {
		same := failureFingerprint(&probe.Result{Code: &code}) == failureFingerprint(refused)
		if same != want {
			t.Errorf("codes 0x86 and %#x have the same fingerprint: got %t, want %t", code, same, want)
		}
	}
}

func TestFurtherDeviceWithoutALimitIsAChange(t *testing.T) {
	fingerprint := func(names string) string {
		message := "the rule cannot check " + names + ": the attribute max is missing"
		return failureFingerprint(&probe.Result{Kind: probe.KindValue, Class: probe.FailResponse, Message: message, NamesUnjudged: true})
	}
	if fingerprint("f1") == fingerprint("f1, f2") {
		t.Error("got the same fingerprint for one device and for two")
	}
}
