package forwards

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// bridgeSpecs returns a forward for each entry of the configuration section `bridges`.
func bridgeSpecs(s *Service, c config.Config) (all []forward.Spec, _ error) {
	var faults fault.Faults
	for _, b := range config.Of[[]Bridge](c) {
		env := bridgeEnvironment(s, c, func() ([]byte, *tls.Config, error) { return bridgeCredentials(b) })
		_, _, err := env.Credentials()
		hasTLS := len(b.CA)+len(b.ALPN) > 0 || b.Cert+b.PKCS12+b.ServerName != "" || b.Insecure
		if hasTLS {
			err = errors.Join(err, bridge.CheckUsesTLS(b.URLs))
		}
		for _, f := range fault.Of(err) {
			faults = append(faults, b.At.With("bridge "+b.Name+": "+f.What, f.Hint))
		}
		spec := bridge.New(b.Settings, env).Spec()
		spec.Settings = [2]any{hashOf(comparableBridge(b)), b.Password}
		all = append(all, spec)
	}
	return all, faults.Err()
}

func bridgesForImport(c config.Config) (all []part.Bridge) {
	for _, b := range config.Of[[]Bridge](c) {
		id := cmp.Or(b.ClientID, bridge.DefaultClientID(bridge.HostName(), b.Name))
		all = append(all, part.Bridge{Name: b.Name, ClientID: id, Notes: bridge.NotesOfImport(id)})
	}
	return all
}

// comparableBridge returns the settings that are compared to detect a change to b. It omits the password and the
// position in the file.
func comparableBridge(b Bridge) any {
	return []any{b.Settings, b.CA, b.Cert, b.Key, b.PKCS12, b.KeyPasswordFile, b.KeyPasswordEnv, b.ServerName, b.ALPN, b.Insecure}
}

// sharedBridges returns a hash of the bridge settings that all nodes of a cluster should share. It leaves out
// credentials and file names, which may differ between nodes.
func sharedBridges(c config.Config) string {
	if len(config.Of[[]Bridge](c)) == 0 {
		return ""
	}
	byName := map[string]bridge.Settings{}
	for _, b := range config.Of[[]Bridge](c) {
		byName[b.Name] = b.Settings
	}
	return hashOf(byName)
}

func hashOf(settings any) string {
	text, _ := json.Marshal(settings) // they are plain values
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

func bridgeEnvironment(s *Service, c config.Config, credentials func() ([]byte, *tls.Config, error)) bridge.Environment {
	env := bridge.Environment{Credentials: credentials, MaxPacket: c.Broker.MaxPacketSize, Host: bridge.HostName()}
	env.Volatile = c.Durability == "memory"
	if s != nil {
		env.Broker = s.Broker
	}
	return env
}

func bridgeCredentials(b Bridge) (password []byte, t *tls.Config, err error) {
	text, err := b.Secrets.Find(b.Password)
	if err != nil {
		return nil, nil, fmt.Errorf("password: %w", err)
	}
	if b.Password != (secret.Value{}) {
		if password, err = onePassword([]byte(text)); err != nil {
			return nil, nil, fmt.Errorf("password: its text or file %w", err)
		}
	}
	files := dial.TLSFiles{
		CAs: b.CA, Cert: b.Cert, Key: b.Key, PKCS12: b.PKCS12, ServerName: b.ServerName, ALPN: b.ALPN, Insecure: b.Insecure,
	}
	keys := b.Secrets
	keys.Folder = "" // the name has it already
	if files.Password, err = keys.Find(secret.Value{File: b.KeyPasswordFile, Env: b.KeyPasswordEnv}); err != nil {
		return nil, nil, fmt.Errorf("password of the key: %w", err)
	}
	if t, err = dial.LoadTLS(files); err != nil {
		return nil, nil, fault.WithHint(err, dial.Hint(err))
	}
	return password, t, nil
}
