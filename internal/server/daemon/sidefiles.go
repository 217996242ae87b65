package daemon

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/intact"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// The files of the data directory that lie beside the store.
const (
	tokensName = "tokens"
	loginsName = "login.key"
)

// verifySideFiles checks the files in the data directory that are not part of the store, and logs any that were changed
// or removed since the last run. These files are optional, so the code that reads them cannot tell a lost file from one
// that never existed.
func (d *daemon) verifySideFiles() (stop func(), err error) {
	if d.Started.Durability == "memory" {
		return func() {}, nil
	}
	const fromBackup = "stop the broker and restore the file from a backup, or continue without it"
	d.verifyFile(intact.Verify, tokensName, "API tokens may be lost, or valid again",
		"check `myelin ctl token list`; remove the tokens that you have revoked, and add those that are missing")
	var databases []part.File
	for _, s := range d.Services {
		for _, f := range s.Files {
			if f.Database {
				_ = os.MkdirAll(filepath.Dir(filepath.Join(d.Started.Data, f.Name)), 0o700) // for its note; its part reports an error
				databases = append(databases, f)
			} else {
				d.verifyFile(intact.Verify, f.Name, f.Effect, fromBackup)
			}
		}
	}
	err = d.verifyFile(intact.Verify, loginsName, "browsers may have to log in again", "run `myelin ctl open`")
	if err == intact.ErrChanged {
		if err := os.Remove(loginFile(d.Started)); err != nil { // it may lack logouts, so its key must not count
			return nil, errors.Join(errors.New("the key that signs logins has changed"), err)
		}
		intact.Renew(loginFile(d.Started))
	}
	verifyDatabases := func() {
		for _, f := range databases {
			d.verifyFile(intact.VerifyPresence, f.Name, f.Effect, fromBackup)
		}
	}
	verifyDatabases()
	return background.Start(context.Background(), func(ctx context.Context) { // they are created later
		for range clock.Ticks(ctx.Done(), time.Minute) {
			verifyDatabases()
		}
		verifyDatabases()
	}), nil
}

// verifyFile calls verify on the named file in the data directory, and logs and returns any error. The parameter effect
// is a phrase for the log that tells the user the consequence of the damage.
func (d *daemon) verifyFile(verify func(string) error, name, effect, hint string) error {
	name = filepath.Join(d.Started.Data, name)
	err := verify(name)
	if errors.Is(err, intact.ErrNoNote) {
		d.warnNoNote.Do(func() {
			d.Log.Warn("the next start cannot tell whether a file was lost or damaged", "file", name, "err", err,
				"hint", "give this user write access to all files in the data directory, and check the free disk space")
		})
	} else if err != nil {
		d.Log.Warn("a file is not as the broker has left it; "+effect, "file", name, "err", err, "hint", hint)
	}
	return err
}
