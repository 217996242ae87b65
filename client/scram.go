package client

import (
	"context"

	"github.com/myelin-mqtt/myelin/internal/access/scram"
)

// SCRAM returns an Authenticator for SCRAM-SHA-256, in which client and server prove that they know the password
// without sending it. Set Options.Version to packet.V5 and leave Options.Password empty.
func SCRAM(username string, password []byte) Authenticator {
	return &scramAuth{scram.Client{User: username, Password: password}}
}

type scramAuth struct{ c scram.Client }

func (a *scramAuth) Method() string                        { return scram.Method }
func (a *scramAuth) Start(context.Context) ([]byte, error) { return a.c.First(), nil }
func (a *scramAuth) Continue(_ context.Context, data []byte) ([]byte, error) {
	return a.c.Final(data)
}
func (a *scramAuth) Finish(_ context.Context, data []byte) error { return a.c.Finish(data) }

// Token returns an Authenticator that sends a JSON Web Token with the method OAUTH2-JWT. get is called for each
// authentication. Call Client.Reauthenticate to replace the token before it expires without reconnecting.
func Token(get func(ctx context.Context) (string, error)) Authenticator { return tokenAuth(get) }

type tokenAuth func(ctx context.Context) (string, error)

func (tokenAuth) Method() string { return "OAUTH2-JWT" }
func (get tokenAuth) Start(ctx context.Context) ([]byte, error) {
	t, err := get(ctx)
	return []byte(t), err
}
func (tokenAuth) Continue(context.Context, []byte) ([]byte, error) { return nil, errTokenContinued }
func (tokenAuth) Finish(context.Context, []byte) error             { return nil }
