package config

import (
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/topic"
)

// History keeps the messages of some topics for a time.
type History struct {
	// Topic filters of the messages that are kept in the data directory, see docs/history.md. In the file, put `#` in
	// quotes. Empty: there is no history.
	Topics []string `key:"topics" check:"filter"`
	// Topic filters of messages that are left out.
	Except []string `key:"except" check:"filter"`
	// How long messages are kept, such as `365d`.
	Keep time.Duration `key:"keep" default:"720h" range:"1s..876000h"`
	// Size of the files from which the oldest ones are deleted. They never take more than a quarter of the disk.
	MaxSize int64 `key:"max_size,bytes" default:"1GiB" range:"64KiB..1048576GiB"`
	// Limit for the messages that wait to be written. 0: that of all forwards, see docs/forwards.md.
	MaxQueued int64 `key:"max_queued,bytes" range:"0..1048576GiB"`
}

// checkFilter accepts a filter for the messages of clients.
func checkFilter(v string) (what, hint string) {
	switch f, err := topic.ParseFilter(v); {
	case err != nil || f.Share != "":
		return fault.Quote(v) + " is not a topic filter", `write one such as "home/+/temperature" or "home/#"`
	case strings.HasPrefix(v, "$SYS") || strings.HasPrefix(v, "$forward"):
		return fault.Quote(v) + " has the broker's own topics", "`myelin ctl history` shows the figures of the broker over time"
	}
	return "", ""
}

// checkHistory refuses a history without a place for its files.
func (l *loader) checkHistory() {
	if len(l.cfg.History.Topics) > 0 && l.cfg.Durability == "memory" {
		l.fault(l.places["history.topics"], "history.topics: the history needs a data directory",
			"set durability to fsync or async, or remove the section history")
	}
}
