// Package web holds the page that the HTTP server shows in a browser: HTML, CSS and JavaScript modules, which are
// served as they are here. The page gets all its data from the API.
package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strings"
	"sync"
)

//go:embed index.html logo.svg css/*.css js/*.js js/*/*.js
var files embed.FS

// policy is the Content-Security-Policy header. It lets the page load resources only from this server.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// file is a static file, prepared for serving over HTTP.
type file struct {
	kind, tag     string // Content-Type and ETag
	plain, zipped []byte // zipped is nil if it is not smaller
}

// Handler serves the web page's static files. The files contain no broker data, so they need no authentication. They
// are compressed on the first request rather than at startup, which saves the work if the page is never opened.
func Handler() http.Handler {
	prepared := sync.OnceValue(prepareAll)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f, ok := prepared()[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		f.serve(w, r)
	})
}

// prepareAll returns the files by path.
func prepareAll() map[string]file {
	all := map[string]file{}
	err := fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := files.ReadFile(name)
		all["/"+name] = prepare(name, text)
		return err
	})
	if err != nil {
		panic(err) // impossible: the files are part of the program
	}
	all["/"] = all["/index.html"]
	return all
}

func prepare(name string, text []byte) file {
	sum := sha256.Sum256(text)
	f := file{kind: mime.TypeByExtension(path.Ext(name)), tag: `"` + base64.RawURLEncoding.EncodeToString(sum[:12]) + `"`, plain: text}
	if strings.HasSuffix(name, ".js") {
		f.kind = "text/javascript; charset=utf-8" // some systems call it something else
	}
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		panic(err) // impossible: the level exists
	}
	_, _ = z.Write(text) // a buffer takes everything
	_ = z.Close()
	if b.Len() < len(text) {
		f.zipped = b.Bytes()
	}
	return f
}

func (f file) serve(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Type", f.kind)
	h.Set("Content-Security-Policy", policy)
	h.Set("Cache-Control", "no-cache") // the browser asks whether its copy is current
	h.Set("Vary", "Accept-Encoding")
	h.Set("ETag", f.tag)
	if strings.Contains(r.Header.Get("If-None-Match"), f.tag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	body := f.plain
	if f.zipped != nil && strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		body = f.zipped
	}
	h.Set("Content-Length", fmt.Sprint(len(body)))
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // fails only if the client is gone
	}
}
