package broker

import (
	"context"
	"errors"
	"fmt"
)

// ErrInMemory is returned by Backup if the broker keeps everything in memory.
var ErrInMemory = errors.New("everything is in memory, so there is nothing to back up")

// Backup copies the data directory to dir while the broker runs. dir must not exist or must be empty. The copy contains
// everything accepted before the call, and can be the DataDir of another broker.
//
// Files are linked where the file system supports it, so a copy on the same disk initially needs little space. On
// error, no copy is left. ctx is checked only before the backup starts.
func (b *Broker) Backup(ctx context.Context, dir string) error {
	if b.isClosed() {
		return ErrClosed
	}
	if err := b.shape.requireSingle("be backed up while it runs"); err != nil {
		return err
	}
	s := b.optional.backuper
	if s == nil {
		return ErrInMemory
	}
	if err := s.Backup(ctx, dir); err != nil { // without a lock: it may take long, and closing the store waits for it
		return fmt.Errorf("back up: %w", err)
	}
	b.log.Info("backup written", "dir", dir)
	return nil
}
