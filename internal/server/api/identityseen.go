package api

import (
	"context"
	"time"
)

// Seen is the last connection of a user that was accepted.
type Seen struct {
	At       time.Time `json:"at,omitzero" doc:"Absent: none is known."`
	ClientID string    `json:"client_id,omitempty"`
	Address  string    `json:"address,omitempty"`
}

func seen(_ context.Context, e editor, in *deniedIn) (Seen, error) {
	return Seen(e.LastVisit(in.User)), nil
}
