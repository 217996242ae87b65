package mosquittotools

import "github.com/myelin-mqtt/myelin/packet"

// warnOfIgnored warns of the options that have no effect.
func (t *tool) warnOfIgnored() {
	warnIf := func(ignored bool, text string) {
		if ignored {
			t.complain("Warning: %s.", text)
		}
	}
	warnIf(t.tls != tlsSettings{} && !t.usesTLS() && !t.noTLS,
		"The connection is not encrypted: TLS needs --cafile, --capath or --tls-use-os-certs")
	warnIf(t.tls.system && t.tls.cafile+t.tls.capath != "", "Only the named authorities are trusted: add the system's with --capath")
	warnIf(t.hasExpiry && t.version < packet.V5, "-x has no effect without -V 5")
	warnIf(t.asPublished && t.version < packet.V5, "--retain-as-published has no effect without -V 5")
	warnIf(t.handling != 0 && t.version < packet.V5, "--retain-handling has no effect without -V 5")
	warnIf(t.rate && (t.count > 0 || t.without != nil || t.remove), "-C, -T and --remove-retained have no effect with --message-rate")
	warnIf(t.will.qos > 0 && t.will.topic == "", "--will-qos has no effect without --will-topic")
	warnIf(t.remove && t.noRetained, "--remove-retained removes nothing with -R")
	warnIf(t.source.kind == 'l' && (t.source.repeat > 1 || t.source.delay > 0), "--repeat and --repeat-delay have no effect with -l")
}
