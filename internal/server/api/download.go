package api

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

// Downloading a backup takes two requests. A browser streams a response to disk only when it follows a link, but it
// sends no API token with such a request. So the first request, which carries the token, creates a backup in the data
// directory, reports any errors, and returns a one-time link. The second request follows the link. The backup is
// removed once the link has been used or has expired.
const (
	downloadPath = Prefix + "/store/download"
	downloadDir  = ".download" // in the data directory
	downloadTime = time.Minute // for which a link works
)

// BackupLink is a link that downloads a backup once.
type BackupLink struct {
	URL     string    `json:"url"`
	Expires time.Time `json:"expires"`
	File    string    `json:"file" doc:"The name of the ZIP archive. Its only folder is the data directory."`
	Bytes   int64     `json:"bytes" unit:"bytes" doc:"The size of that folder. The archive is usually smaller."`
}

func backupLink(ctx context.Context, s *Server, _ *None) (BackupLink, error) {
	if s.downloads.dir == "" {
		return BackupLink{}, broker.ErrInMemory
	}
	base, err := s.pageOf(ctx)
	if err != nil {
		return BackupLink{}, err
	}
	if !s.downloads.begin() {
		return BackupLink{}, Problem{
			Status: http.StatusConflict, Detail: "another backup is being created or downloaded", Hint: "try again when it is done",
		}
	}
	c, _ := ctx.Value(credentialKey{}).(credential)
	now := time.Now().UTC().Truncate(time.Second)
	x := &download{code: rand.Text(), name: now.Format("myelin-backup-2006-01-02-150405"), who: SenderOf(ctx), token: c.token}
	size, err := s.backUpForDownload(ctx)
	if err != nil {
		s.downloads.end()
		return BackupLink{}, err
	}
	s.downloads.offer(x)
	expires := time.Now().Add(downloadTime).UTC().Truncate(time.Second)
	return BackupLink{URL: base + downloadPath + "?code=" + x.code, Expires: expires, File: x.file(), Bytes: size}, nil
}

// backUpForDownload writes the backup, and returns its size.
func (s *Server) backUpForDownload(ctx context.Context) (int64, error) {
	err := s.backUp(ctx, s.downloads.backup())
	if isDiskFull(err) {
		return 0, Problem{
			Status: http.StatusInsufficientStorage, Detail: "not enough space on the broker's disk to prepare the backup",
			Hint: "free up space, or write the backup to another disk with `myelin store backup`",
		}
	}
	if err != nil {
		return 0, err
	}
	size, err := folderSize(s.downloads.backup())
	return size, errors.Join(err, ctx.Err())
}

// serveDownload sends the backup that a link refers to. It stops if the token or login that requested the link becomes
// invalid.
func (s *Server) serveDownload(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet { // HEAD must not use the link up
		w.Header().Set("Allow", http.MethodGet)
		Refuse(w, Problem{Status: http.StatusMethodNotAllowed, Detail: "only GET downloads a backup"})
		return
	}
	x := s.downloads.take(r.URL.Query().Get("code"))
	if x == nil {
		s.o.Logger.Warn("http request refused", "address", r.RemoteAddr, "err", "unknown backup link")
		Refuse(w, NotFound("this link was already used, is more than a minute old, or belongs to another node", "request the backup again"))
		return
	}
	defer s.downloads.end()
	ctx := r.Context()
	who := x.who
	who.Address = r.RemoteAddr
	if x.token != "" {
		var done func()
		ctx, done = s.withCredential(ctx, who, x.token)
		defer done()
	}
	if err := checkCredential(ctx); err != nil {
		Refuse(w, ProblemOf(err))
		return
	}
	s.recordDownload(ctx, who, x.file())
	Stream{
		Type: "application/zip", Header: map[string]string{"Content-Disposition": "attachment; filename=" + x.file()},
		Write: func(to io.Writer) error {
			buffered := bufio.NewWriterSize(to, 64<<10) // the credential is checked for each piece
			err := writeArchive(buffered, s.downloads.backup(), x.name)
			if err == nil {
				err = buffered.Flush()
			}
			s.logAudit(ProblemOf(err), "who", who.Name, "address", who.Address, "operation", "download", "file", x.file())
			return err
		},
	}.serve(ctx, w, s.o.Logger)
}

// recordDownload adds a download to the audit trail. A failure is only logged, because a backup is needed most when the
// store is failing.
func (s *Server) recordDownload(ctx context.Context, who Sender, file string) {
	if s.o.Downloaded == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shareTime)
	defer cancel()
	if err := s.o.Downloaded(ctx, who, file); err != nil {
		s.o.Logger.Warn("the audit trail may lack the download of a backup", "who", who.Name, "file", file, "err", err)
	}
}

// download is a backup that waits for its link to be used.
type download struct {
	code   string
	name   string // of the folder in the archive
	who    Sender
	token  string // of who; empty at the control socket
	expiry *time.Timer
}

func (x *download) file() string { return x.name + ".zip" }

// downloads manages the folder that holds a backup until it is downloaded. There is at most one backup at a time: busy
// and waiting are never both set. mu guards both.
type downloads struct {
	dir string // "": there is no data directory

	mu      sync.Mutex
	busy    bool      // a request writes or reads the backup
	waiting *download // nil: none
}

// open places the folder in the data directory, and removes any backup that a crash has left there.
func (d *downloads) open(data string) {
	d.dir = filepath.Join(data, downloadDir)
	d.end()
}

func (d *downloads) backup() string { return filepath.Join(d.dir, "backup") }

// begin reserves the folder for a new backup, and invalidates any unused link. It returns false if another request is
// using the folder. After a successful begin, call offer or end.
func (d *downloads) begin() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.busy {
		return false
	}
	d.remove()
	d.busy = true
	return true
}

// offer keeps the backup until its link is used or expires.
func (d *downloads) offer(x *download) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.busy = false
	d.waiting = x
	x.expiry = time.AfterFunc(downloadTime, func() {
		if d.take(x.code) != nil {
			d.end()
		}
	})
}

// take claims the waiting download if code matches, and otherwise returns nil. A code works only once. Call end when
// the download is finished.
func (d *downloads) take(code string) *download {
	d.mu.Lock()
	defer d.mu.Unlock()
	x := d.waiting
	if x == nil || subtle.ConstantTimeCompare([]byte(code), []byte(x.code)) != 1 {
		return nil
	}
	x.expiry.Stop()
	d.busy = true
	d.waiting = nil
	return x
}

// end removes the backup, and frees the folder for the next one.
func (d *downloads) end() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.remove()
	d.busy = false
}

// remove removes the backup with its link. The caller holds mu.
func (d *downloads) remove() {
	if d.waiting != nil {
		d.waiting.expiry.Stop()
		d.waiting = nil
	}
	if d.dir != "" {
		_ = os.RemoveAll(d.dir) // the next backup reports what is in its way
	}
}
