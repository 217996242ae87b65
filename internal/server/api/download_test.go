package api_test

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// downloading is a world whose backup is one file.
type downloading struct {
	*apitest.World
	dir     string // in which a backup waits
	content []byte
	fault   error // of the next backup, after it has written the file
}

func newDownloading(t *testing.T) *downloading {
	d := &downloading{content: []byte("state")}
	d.World = apitest.New(t, func(o *api.Options) {
		d.dir, o.Logger = filepath.Join(o.Data, ".download"), slog.New(slog.DiscardHandler)
		if err := os.MkdirAll(filepath.Join(d.dir, "left by a crash"), 0o700); err != nil {
			t.Fatal(err)
		}
		o.Backup = func(_ context.Context, dir string) error {
			return errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "file"), d.content, 0o600), d.fault)
		}
	})
	d.awaitClean()
	return d
}

func (d *downloading) awaitClean() {
	d.T.Helper()
	apitest.Eventually(d.T, func() bool {
		_, err := os.Stat(d.dir)
		return errors.Is(err, fs.ErrNotExist)
	})
}

func (d *downloading) link() api.BackupLink {
	d.T.Helper()
	return apitest.Must[api.BackupLink](d.World, "backup-link", nil)
}

func (d *downloading) expect(method, url string, status int) string {
	d.T.Helper()
	a, text := apitest.Ask(d.T, method, url)
	if a.StatusCode != status {
		d.T.Fatalf("%s %s: %s, want %d", method, url, a.Status, status)
	}
	return text
}

func TestALinkDownloadsOnce(t *testing.T) {
	t.Parallel()
	d := newDownloading(t)
	replaced := d.link()
	link := d.link()
	bare, _, _ := strings.Cut(link.URL, "?")
	d.expect("GET", replaced.URL, http.StatusNotFound)
	d.expect("GET", bare, http.StatusNotFound)
	d.expect("HEAD", link.URL, http.StatusMethodNotAllowed)
	text := d.expect("GET", link.URL, http.StatusOK)
	archive, err := zip.NewReader(strings.NewReader(text), int64(len(text)))
	if err != nil {
		t.Fatal(err)
	}
	got, err := fs.ReadFile(archive, strings.TrimSuffix(link.File, ".zip")+"/file")
	if err != nil || !bytes.Equal(got, d.content) || link.Bytes != int64(len(got)) {
		t.Errorf("%+v has %q, %v; want %q", link, got, err, d.content)
	}
	for _, f := range archive.File {
		if f.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has the mode %v, want one for its owner alone", f.Name, f.Mode())
		}
	}
	d.expect("GET", link.URL, http.StatusNotFound)
	d.awaitClean()
}

func TestAnUnusedBackupIsRemoved(t *testing.T) {
	t.Parallel()
	d := newDownloading(t)
	link := d.link()
	d.Server.ExpireDownload()
	d.awaitClean()
	d.expect("GET", link.URL, http.StatusNotFound)

	d.fault = syscall.ENOSPC
	d.Refused(http.StatusInsufficientStorage, "backup-link", nil)
	d.awaitClean()

	d.fault = nil
	d.link()
	d.Server.Close()
	d.awaitClean()
}

func TestADownloadEndsWithItsLogin(t *testing.T) {
	t.Parallel()
	d := newDownloading(t)
	base := "http://" + d.URL + api.Prefix
	_, code, _ := strings.Cut(d.Server.LoginLink(), "#code=")
	var login api.Login
	var link api.BackupLink
	request(t, "POST", base+"/session", "", `{"code":"`+code+`"}`, &login)
	request(t, "POST", base+"/store/backup/link", login.Token, "", &link)
	request(t, "DELETE", base+"/session", login.Token, "", nil)
	d.expect("GET", link.URL, http.StatusUnauthorized)
	d.awaitClean()
}

func TestAnInterruptedDownload(t *testing.T) {
	t.Parallel()
	d := newDownloading(t)
	link := d.link()
	if err := os.Truncate(filepath.Join(d.dir, "backup", "file"), 1<<38); err != nil { // it takes no room, and never ends
		t.Skip(err)
	}
	a, err := http.Get(link.URL)
	if err != nil {
		t.Fatal(err)
	}
	part, err := io.ReadAll(io.LimitReader(a.Body, 1000))
	if err != nil {
		t.Fatal(err)
	}
	d.Refused(http.StatusConflict, "backup-link", nil)
	_ = a.Body.Close()
	d.awaitClean()
	_, err = zip.NewReader(bytes.NewReader(part), int64(len(part)))
	if err == nil {
		t.Error("a part of the archive passes for the whole")
	}
	d.expect("GET", d.link().URL, http.StatusOK)
}
