package architecture

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading      = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	fenced       = regexp.MustCompile("(?ms)^```.*?^```")
	notInAnchor  = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	document     = regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`)
	sourceFile   = regexp.MustCompile("`([a-z][\\w/-]*\\.go)`")
)

// TestLinks: each link of the documents leads to a file, and to a heading of it.
func TestLinks(t *testing.T) {
	known := map[string][]string{} // the anchors of a document
	for name, text := range filesOf(t, ".md") {
		for _, m := range markdownLink.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
			target, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(target, ":") {
				continue // another site
			}
			to := name
			if target != "" {
				to = path.Join(path.Dir(name), target)
			}
			if anchor == "" {
				if _, err := fs.Stat(repository, to); err != nil {
					t.Errorf("%s links to %s, which does not exist", name, m[1])
				}
				continue
			}
			if known[to] == nil {
				b, err := fs.ReadFile(repository, to)
				if err != nil {
					t.Errorf("%s links to %s, which does not exist", name, m[1])
					continue
				}
				known[to] = anchors(string(b))
			}
			if !slices.Contains(known[to], anchor) {
				t.Errorf("%s links to %s, which has no such heading", name, m[1])
			}
		}
	}
}

// anchors returns the names that GitHub gives to the headings of a document.
func anchors(text string) (all []string) {
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		plain := markdownLink.ReplaceAllString(m[1], "]")
		all = append(all, strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(plain), ""), " ", "-"))
	}
	return all
}

// TestNamedDocumentsExist: a document that the program's hints, comments or packages name exists.
func TestNamedDocumentsExist(t *testing.T) {
	for name, text := range filesOf(t, ".go", ".md", ".yml", ".yaml", ".sh", ".txt", ".service", "Makefile", "Dockerfile") {
		if !strings.Contains(text, "docs/") {
			continue // the expression is slow
		}
		for _, doc := range document.FindAllString(text, -1) {
			if _, err := fs.Stat(repository, doc); err != nil {
				t.Errorf("%s names %s, which does not exist", name, doc)
			}
		}
	}
}

// TestChangesHaveLinks: each item of the changelog links to the page that describes it.
func TestChangesHaveLinks(t *testing.T) {
	changes := regexp.MustCompile(`(?m)^ *- .*(\n +[^ -].*)*`).FindAllString(readDocument(t, "CHANGELOG.md"), -1)
	if len(changes) == 0 {
		t.Error("the changelog has no changes, want a list")
	}
	for _, c := range changes {
		if !markdownLink.MatchString(c) {
			t.Errorf("%.50s... has no link, want one", c)
		}
	}
}

// TestIndexListsPages: the index of the manual lists each page.
func TestIndexListsPages(t *testing.T) {
	all := filesOf(t, ".md")
	for name := range all {
		page, inManual := strings.CutPrefix(name, "docs/")
		if !inManual || page == "README.md" {
			continue
		}
		if !strings.Contains(all["docs/README.md"], "]("+page+")") {
			t.Errorf("docs/README.md does not list %s", page)
		}
	}
}

// TestArchitectureNamesFiles: the source files that ARCHITECTURE.md names exist.
func TestArchitectureNamesFiles(t *testing.T) {
	for _, m := range sourceFile.FindAllStringSubmatch(readDocument(t, "ARCHITECTURE.md"), -1) {
		if _, err := fs.Stat(repository, m[1]); err != nil {
			t.Errorf("ARCHITECTURE.md names %s, which does not exist", m[1])
		}
	}
}

// TestDesignNotesNameFiles checks that the source files that a DESIGN.md names exist in its package.
func TestDesignNotesNameFiles(t *testing.T) {
	packageFile := regexp.MustCompile("`([a-z][\\w*]*\\.go)`")
	for name, text := range filesOf(t, ".md") {
		if path.Base(name) != "DESIGN.md" {
			continue
		}
		for _, m := range packageFile.FindAllStringSubmatch(text, -1) {
			found, err := fs.Glob(repository, path.Join(path.Dir(name), m[1]))
			if err != nil || len(found) == 0 {
				t.Errorf("%s names %s, which does not exist", name, m[1])
			}
		}
	}
}

// filesOf reads the files of the repository that have these suffixes, except test data.
func filesOf(t *testing.T, endings ...string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := fs.WalkDir(repository, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != "." &&
			(strings.HasPrefix(d.Name(), ".") || slices.Contains([]string{"bin", "testdata", "node_modules"}, d.Name())) {
			return fs.SkipDir
		}
		if d.IsDir() || !slices.ContainsFunc(endings, func(e string) bool { return strings.HasSuffix(name, e) }) {
			return nil
		}
		b, err := fs.ReadFile(repository, name)
		all[name] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(all) < 5 {
		t.Fatalf("found only %d files", len(all))
	}
	return all
}

func readDocument(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
