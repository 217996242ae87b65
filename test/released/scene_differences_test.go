//go:build unix

package released

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// difference is an intended change of behaviour since the last release.
type difference struct {
	reason  string   // why it is worth the change
	guide   string   // words of its upgrade step in the changelog
	changes []string // as TestScene reports them; … stands for any text
}

var intendedDifferences = []difference{}

// These changes need no reason, like a new field.
const (
	newSetting = "broker config: […] was nothing, is a row"
	newLimit   = "broker limits: […] was nothing, is a row"
)

// findIntended returns the pattern of intendedDifferences that matches a change.
func findIntended(change string) (pattern string, ok bool) {
	for _, d := range intendedDifferences {
		for _, pattern := range d.changes {
			if matchesChange(pattern, change) {
				return pattern, true
			}
		}
	}
	return "", false
}

func matchesChange(pattern, change string) bool {
	return regexp.MustCompile("(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), "…", ".*") + "$").MatchString(change)
}

// TestSceneDifferencesAreInChangelog checks that each intended difference has its upgrade step.
func TestSceneDifferencesAreInChangelog(t *testing.T) {
	text, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## ")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, d := range intendedDifferences {
		if d.reason == "" || d.guide == "" || !strings.Contains(section, d.guide) {
			t.Errorf("%q: want a reason, and the words %q in the newest section of the changelog", d.changes, d.guide)
		}
	}
}
