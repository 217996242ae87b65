package incidents

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// variable lists the texts that differ between runs, with their replacements in the story.
var variable = []struct {
	text *regexp.Regexp
	word string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(\.\d+)?( UTC|Z)`), "TIME"},
	{regexp.MustCompile(` \(this run was waiting for the one of [0-9:]+\)`), ""}, // every other run while a server hangs
	{regexp.MustCompile(`\b\d\d:\d\d:\d\d\b`), "TIME"},
	{regexp.MustCompile(`\d+ of the last (\d+) runs`), "N of the last $1 runs"},
	{regexp.MustCompile(`127\.0\.0\.1:\d+`), "ADDRESS"},
	{regexp.MustCompile(`\b(for|in|after|took|lasted) ((\d+(\.\d+)?(h|ms|µs|m|s))+)`), "$1 DURATION"},
}

// plain replaces what differs from run to run.
func (s *stage) plain(text string) string {
	text = strings.NewReplacer(s.names...).Replace(text)
	for _, v := range variable {
		text = v.text.ReplaceAllString(text, v.word)
	}
	return text
}

// story describes what happened, and what each receiver got; mu is held. A text that the webhook had as well is printed
// there only.
func (s *stage) story() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n", s.title)
	for i, step := range s.steps {
		fmt.Fprintf(&b, "%d. %s\n", i+1, step)
	}
	there := map[string]int{} // texts of the webhook, by the number of its message
	for _, n := range notifiers {
		fmt.Fprintf(&b, "\n\n%s\n", strings.ToUpper(n))
		count := 0
		for _, d := range s.receivedBy(n) {
			count++
			fmt.Fprintf(&b, "\nmessage %d, in step %d\n", count, d.step)
			for _, f := range d.fields {
				text := s.plain(f.text)
				if f.name == "text" {
					if same := there[text]; same > 0 {
						text = fmt.Sprintf("(that of the webhook's message %d)", same)
					} else if n == notifiers[0] {
						there[text] = count
					}
				}
				fmt.Fprintf(&b, "  %-12s %s\n", f.name, strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", 15)))
			}
		}
		if count == 0 {
			b.WriteString("\nnothing\n")
		}
	}
	return b.String()
}

// receivedBy returns what a notifier got. Those that get each alert by itself promise no order between alerts, so they
// are sorted by alert within a step.
func (s *stage) receivedBy(notifier string) []delivery {
	got := slices.DeleteFunc(slices.Clone(s.received), func(d delivery) bool { return d.notifier != notifier })
	if notifier == "pagerduty" || notifier == "alertmanager" {
		alert := func(d delivery) string { return d.fields[0].text[strings.IndexByte(d.fields[0].text, ' ')+1:] }
		slices.SortStableFunc(got, func(a, b delivery) int {
			return cmp.Or(cmp.Compare(a.step, b.step), cmp.Compare(alert(a), alert(b)))
		})
	}
	return got
}

// compare ends the incident, and compares the received notifications with the file.
func (s *stage) compare(name string) {
	s.t.Helper()
	s.mu.Lock()
	got := s.story()
	s.mu.Unlock()
	name = filepath.Join("testdata", name+".txt")
	if *rewrite {
		if err := os.WriteFile(name, []byte(got), 0o644); err != nil {
			s.t.Fatal(err)
		}
		return
	}
	b, err := os.ReadFile(name)
	if err != nil {
		s.t.Fatal(err)
	}
	want := string(b)
	if got == want {
		return
	}
	g := strings.Split(got, "\n")
	w := strings.Split(want, "\n")
	for i := range max(len(g), len(w)) {
		if i >= len(g) || i >= len(w) || g[i] != w[i] {
			s.t.Fatalf("%s:%d: got %q, want %q (-rewrite updates the file). The whole story:\n%s",
				name, i+1, g[i:min(i+1, len(g))], w[i:min(i+1, len(w))], got)
		}
	}
}
