package users

import (
	"context"
	"time"
)

// Seen describes a user's last successful connection.
type Seen struct {
	At       time.Time `json:"at,omitzero" doc:"Absent if unknown."`
	ClientID string    `json:"client_id,omitempty"`
	Address  string    `json:"address,omitempty"`
}

type seenIn struct {
	User string `query:"user" use:"argreq" doc:"User name."`
}

func seen(_ context.Context, e editor, in *seenIn) (Seen, error) {
	return Seen(e.LastVisit(in.User)), nil
}
