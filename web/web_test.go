package web

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// pageHandler is shared, because each handler compresses all files.
var pageHandler = Handler()

func get(t *testing.T, path string, header http.Header) *http.Response {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.Header = header
	w := httptest.NewRecorder()
	pageHandler.ServeHTTP(w, r)
	return w.Result()
}

// TestFiles reads the page as a browser does: compressed, and only once as long as it stays the same.
func TestFiles(t *testing.T) {
	first := get(t, "/", http.Header{"Accept-Encoding": {"gzip"}})
	if first.StatusCode != http.StatusOK || first.Header.Get("Content-Encoding") != "gzip" {
		t.Fatalf("got %s, %v; want 200 with gzip", first.Status, first.Header)
	}
	z, err := gzip.NewReader(first.Body)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(z)
	if err != nil || !strings.Contains(string(text), `src="js/app.js"`) {
		t.Errorf("%v: %s", err, text)
	}
	if policy := first.Header.Get("Content-Security-Policy"); strings.Contains(policy, "unsafe") ||
		!strings.Contains(policy, "script-src 'self'") {
		t.Errorf("got policy %q, want script-src 'self' and nothing unsafe", policy)
	}
	again := get(t, "/", http.Header{"If-None-Match": {first.Header.Get("ETag")}})
	if again.StatusCode != http.StatusNotModified {
		t.Errorf("with the same ETag: %s", again.Status)
	}
	script := get(t, "/js/app.js", http.Header{})
	if plain, err := io.ReadAll(script.Body); err != nil || !strings.HasPrefix(script.Header.Get("Content-Type"), "text/javascript") ||
		!strings.Contains(string(plain), "import") {
		t.Errorf("%v, %v: %.100s", err, script.Header, plain)
	}
	for _, path := range []string{"/package.json", "/js/", "/web.go", "/js/../web.go"} {
		if a := get(t, path, http.Header{}); a.StatusCode != http.StatusNotFound {
			t.Errorf("%s: got %s, want 404", path, a.Status)
		}
	}
}
