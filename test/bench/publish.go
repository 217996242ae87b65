//go:build linux

package bench

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// benchmarks is the document with all results.
const benchmarks = "docs/reference/benchmarks.md"

// Publish puts the results into the documents of the repository at root. The main run, the long one, that with
// several loops and that with users each have their own sections.
func (r *Report) Publish(root string) error {
	r = r.forDocuments()
	document := filepath.Join(root, benchmarks)
	if r.Loads[0].aboutUsers() {
		return replace(document, "users", r.others()+r.logins()+r.method())
	}
	if r.Loads[0].Long {
		return replace(document, "long", r.others()+r.method())
	}
	if r.Loads[0].Loops > 0 {
		return errors.Join(
			replace(document, "loops", r.loops()+r.others()+r.method()),
			replace(filepath.Join(root, "README.md"), "front", r.front()))
	}
	storms := r.only(func(l Load) bool { return l.Storm })
	rest := r.only(func(l Load) bool { return !l.Storm })
	return errors.Join(
		replace(document, "summary", r.summary()),
		replace(document, "details", rest.others()+r.rates()+r.method()),
		replace(document, "storm", storms.others()),
		os.WriteFile(filepath.Join(root, "docs/images/benchmarks.svg"), []byte(r.chart()), 0o644))
}

// forDocuments returns a copy of the report without the aims and the earlier commit.
func (r *Report) forDocuments() *Report {
	c := *r
	c.published = true
	c.Brokers = r.with(Product, Rival, Floor)
	c.Results = slices.DeleteFunc(slices.Clone(r.Results), func(x Result) bool {
		return !slices.ContainsFunc(c.Brokers, func(b Broker) bool { return b.Name == x.Broker })
	})
	return &c
}

// only returns a copy of the report with some of its loads.
func (r *Report) only(keep func(Load) bool) *Report {
	c := *r
	c.Loads = slices.DeleteFunc(slices.Clone(r.Loads), func(l Load) bool { return !keep(l) })
	return &c
}

// replace puts text between the markers of a section in a file.
func replace(file, section, text string) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	begin := "<!-- " + section + ": written by make bench -->"
	end := "<!-- end of " + section + " -->"
	before, rest, _ := strings.Cut(string(b), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		return fmt.Errorf("replace the tables in %s: the markers %s and %s are not there", file, begin, end)
	}
	return os.WriteFile(file, []byte(before+begin+"\n\n"+text+end+after), 0o644)
}
