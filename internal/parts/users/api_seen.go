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
	Password string    `json:"password,omitempty" wide:"1" doc:"used if this node has seen a login with the current password, otherwise unused. Absent if there is no such user."`
}

type seenIn struct {
	User string `query:"user" use:"argreq" doc:"User name."`
}

func seen(_ context.Context, e editor, in *seenIn) (Seen, error) {
	last := e.LastVisit(in.User)
	return Seen{At: last.At, ClientID: last.ClientID, Address: last.Address, Password: e.PasswordState(in.User)}, nil
}
