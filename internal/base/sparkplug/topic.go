package sparkplug

import (
	"bytes"
	"strings"
)

// Certificates is the prefix below which a broker retains copies of births.
const Certificates = "$sparkplug/certificates/"

const namespace = "spBv1.0/"

// Topic has the levels of spBv1.0/GROUP/TYPE/NODE, which has /DEVICE for the messages of a device.
type Topic struct {
	Group, Type, Node, Device string
}

// ParseTopic returns the levels of a topic whose payloads are Sparkplug B, or of the copy of a birth below
// Certificates. It returns false for any other, also for STATE, whose payloads are JSON.
func ParseTopic(name string) (Topic, bool) {
	name, copied := strings.CutPrefix(name, Certificates)
	rest, ok := strings.CutPrefix(name, namespace)
	if !ok {
		return Topic{}, false
	}
	var t Topic
	t.Group, rest, _ = strings.Cut(rest, "/")
	t.Type, rest, ok = strings.Cut(rest, "/")
	t.Node, t.Device, _ = strings.Cut(rest, "/")
	switch t.Type {
	case "NBIRTH", "NDATA", "NCMD", "NDEATH":
		ok = ok && strings.Count(rest, "/") == 0
	case "DBIRTH", "DDATA", "DCMD", "DDEATH":
		ok = strings.Count(rest, "/") == 1
	default:
		ok = false
	}
	return t, ok && (!copied || t.IsBirth())
}

// IsBirth reports whether the type is NBIRTH or DBIRTH.
func (t Topic) IsBirth() bool { return t.Type == "NBIRTH" || t.Type == "DBIRTH" }

// IsDeath reports whether the type is NDEATH or DDEATH.
func (t Topic) IsDeath() bool { return t.Type == "NDEATH" || t.Type == "DDEATH" }

// Birth returns the topic of the birth of the same node or device.
func (t Topic) Birth() string { return t.sibling("BIRTH") }

// Data returns the topic of the data of the same node or device.
func (t Topic) Data() string { return t.sibling("DATA") }

func (t Topic) sibling(kind string) string {
	if strings.HasPrefix(t.Type, "D") {
		return namespace + t.Group + "/D" + kind + "/" + t.Node + "/" + t.Device
	}
	return namespace + t.Group + "/N" + kind + "/" + t.Node
}

// IsBirth reports whether a topic is that of a birth, and not of its copy. It is quick for other topics.
func IsBirth(name []byte) bool {
	if !bytes.HasPrefix(name, []byte(namespace)) || !bytes.Contains(name, []byte("BIRTH/")) {
		return false
	}
	t, ok := ParseTopic(string(name))
	return ok && t.IsBirth()
}
