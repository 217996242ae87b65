package api

import (
	"archive/zip"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/klauspost/compress/flate"
)

// writeArchive writes dir as a ZIP archive whose top-level folder is called name. ZIP has its table of contents at the
// end, so unpacking a truncated archive always gives an error.
func writeArchive(to io.Writer, dir, name string) error {
	archive := zip.NewWriter(to)
	files := os.DirFS(dir)
	compressor, err := flate.NewWriter(nil, flate.BestSpeed)
	if err != nil {
		return err
	}
	archive.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) {
		compressor.Reset(w)
		return compressor, nil
	})
	err = fs.WalkDir(files, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		content, err := addEntry(archive, path.Join(name, file), entry)
		if err != nil || entry.IsDir() {
			return err
		}
		f, err := files.Open(file)
		if err != nil {
			return err
		}
		defer f.Close() //nolint:errcheck // it was only read
		_, err = io.Copy(content, f)
		return err
	})
	if err != nil {
		return err
	}
	return archive.Close()
}

// addEntry adds a file or folder to the archive, and returns the writer for its content. The entry's permissions make
// it readable only by the user who unpacks it.
func addEntry(archive *zip.Writer, name string, entry fs.DirEntry) (io.Writer, error) {
	info, err := entry.Info()
	if err != nil {
		return nil, err
	}
	header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: info.ModTime()}
	header.SetMode(0o600)
	if entry.IsDir() {
		header.Name += "/"
		header.SetMode(fs.ModeDir | 0o700)
	}
	return archive.CreateHeader(header)
}

// folderSize returns the total size in bytes of the files in dir and its subdirectories.
func folderSize(dir string) (size int64, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return size, err
}
