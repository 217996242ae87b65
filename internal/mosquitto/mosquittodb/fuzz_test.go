package mosquittodb

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
)

// populatedStore is a store that has a session and a retained message.
type populatedStore struct{}

func (populatedStore) HasSession(id string) bool            { return id == "gone" }
func (populatedStore) Retained(topic string) (uint32, bool) { return 1, topic == "state/lamp" }

// FuzzFile checks that the readable part of any file yields lines in an order that a store accepts.
func FuzzFile(f *testing.F) {
	const now = 1_800_000_000
	for version := range uint32(2) { // small seeds, because the fuzzer minimizes each finding before it continues
		f.Add(build(5+version).message(1, now+9, "r", "x", [2]byte{1, 1}, "\x03\x03\x00\x00").retained(1).b)
		f.Add(build(5+version).message(1, 0, "a", "", [2]byte{2, 1}, "").client("c", "u", now+9, 9).
			sub("c", "#", 1, 2, 0).delivery("c", 1, 1, 2, waitPubrec, 0, 1, "\x02\x0b\x07").b)
		f.Add(build(5+version).message(1, 0, "a", "", [2]byte{2, 1}, "").client("c", "u\x00", 0, 9).
			delivery("c", 1, 1, 2, waitPubrel, 0, 0, "").sub("c", "$share/g/a", 1, 2, 0).b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		file, err := newFile(bytes.NewReader(b), int64(len(b)))
		if err == nil {
			err = lines(t, file, now)
		}
		var wrong *FileError
		if err != nil && !errors.As(err, &wrong) {
			t.Fatal(err)
		}
		if file != nil && cap(file.window) > len(b) {
			t.Fatalf("%d bytes are in memory for a file of %d", cap(file.window), len(b))
		}
	})
}

func lines(t *testing.T, f *file, now int64) error {
	x, err := scan(t.Context(), f, now, now)
	if err != nil {
		return err
	}
	last := map[string]uint64{}
	of := map[uint64]string{}
	retained := map[string]bool{}
	i := &importer{index: x, now: now, saved: now, Options: Options{TrustClientIDs: len(x.sessions)%2 == 0}}
	return i.lines(populatedStore{}, func(line any) error {
		switch l := line.(type) {
		case *disk.SessionLine:
			if _, twice := last[l.ClientID]; twice || l.ClientID == "" {
				return fmt.Errorf("a second session of %q", l.ClientID)
			}
			last[l.ClientID] = 0
		case *disk.QueuedLine:
			n, known := last[l.ClientID]
			if !known || l.Message <= n || l.DeliveryQoS == 0 || (of[l.Message] != "" && of[l.Message] != l.Topic) {
				return fmt.Errorf("message %d of %q to %q comes after %d", l.Message, l.ClientID, l.Topic, n)
			}
			last[l.ClientID], of[l.Message] = l.Message, l.Topic
		case *disk.RetainedLine:
			if retained[l.Topic] || !l.Made.Retain() {
				return fmt.Errorf("a second retained message of %q", l.Topic)
			}
			retained[l.Topic] = true
		}
		return nil
	})
}
