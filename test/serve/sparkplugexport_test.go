package serve

import "testing"

func TestTheExportOfOneSparkplugTopicHasItsNumbers(t *testing.T) {
	t.Parallel()
	const dataTopic = "spBv1.0/g/NDATA/n"
	birth := func(name string) string { return "\x12\x09\x0a\x01" + name + "\x10\x01\x20\x01\x50\x02" }
	const sample = "\x12\x0b\x10\x01\x18\x87\xd0\x95\xff\xbc\x31\x50\x2a" // alias 1 is 42, with a time of its own
	for _, recorded := range []string{"#", dataTopic} {
		s := newSite(t, 1)
		defer s.stop()
		s.nodes[0].set("sparkplug", "true")
		s.nodes[0].set("history-topics", recorded)
		s.passwd(password("edge"))
		s.start()
		edge := s.login("edge", "secret")
		s.send(edge, "spBv1.0/g/NBIRTH/n", birth("t"), false)
		s.send(edge, dataTopic, sample, false)
		if recorded == "#" { // the history has the birth that held for the sample
			s.send(edge, "spBv1.0/g/NBIRTH/n", birth("u"), false)
		}
		s.at(0).shows("export-messages", values{"filter": dataTopic}, ",value.t\n2023-11-14T22:13:20.007Z,"+dataTopic)
		s.at(0).shows("export-messages", values{"filter": dataTopic}, ",42\n")
	}
}
