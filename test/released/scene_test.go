//go:build unix

package released

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

var sceneProgram = flag.String("scene", "", "`program` that TestScene checks instead of today's")

// recordingFile holds the recording of the last release.
const recordingFile = "testdata/scene.json"

// recording holds the answers of a release, by act and question.
type recording map[string]map[string]facts

// receivedQuestion asks what the subscribers and the webhook have received.
const receivedQuestion = "received"

func allQuestions() []string {
	return append(slices.Sorted(maps.Keys(sceneQuestions)), receivedQuestion)
}

// TestScene checks that today's program behaves in a small home as the last release did.
func TestScene(t *testing.T) {
	need.Long(t)
	t.Parallel()
	if *record != "" {
		recordScene(&site{T: t, program: *record, dir: t.TempDir()})
		return
	}
	today, err := os.Executable()
	at := &site{T: t, program: cmp.Or(*sceneProgram, today), dir: t.TempDir()}
	at.must(err)
	text, err := os.ReadFile(recordingFile)
	at.must(err)
	c := comparison{occurred: map[string]bool{}}
	at.must(json.Unmarshal(text, &c.recorded))
	playScene(at, c.inspect)
	for _, d := range intendedDifferences {
		for _, pattern := range d.changes {
			if !c.occurred[pattern] {
				t.Errorf("the intended difference no longer occurs: %s", pattern)
			}
		}
	}
}

// comparison compares a run of the scene with the recording.
type comparison struct {
	recorded recording
	occurred map[string]bool // the patterns of intended differences
}

// inspect repeats each question until its answer is as recorded, because many answers are updated in the background.
func (c comparison) inspect(s *scene, act string) {
	open := allQuestions()
	err := wait.Poll(wait.Patience, func() (all error) {
		open = slices.DeleteFunc(open, func(question string) bool {
			err := c.check(s, act, question)
			all = errors.Join(all, err)
			return err == nil
		})
		return all
	})
	if err != nil {
		s.Errorf("%s the restart, there are changes that intendedDifferences does not list:\n%v", act, err)
	}
}

func (c comparison) check(s *scene, act, question string) error {
	got, err := s.ask(question)
	if err != nil {
		return err
	}
	old, recorded := c.recorded[act][question]
	if !recorded {
		s.Fatalf("the recording lacks %q: record it again", question)
	}
	var unintended []error
	for _, change := range got.changesSince(old) {
		change = strings.TrimSuffix(question, " --json") + ": " + change
		if pattern, ok := findIntended(change); ok {
			c.occurred[pattern] = true
		} else if !matchesChange(newSetting, change) && !matchesChange(newLimit, change) {
			unintended = append(unintended, errors.New(change))
		}
	}
	return errors.Join(unintended...)
}

func (s *scene) ask(question string) (facts, error) {
	if question == receivedQuestion {
		s.mu.Lock()
		defer s.mu.Unlock()
		return parseFacts(s.received.String(), nil)
	}
	out, err := s.home.tryCtl(strings.Fields(question)...)
	if err != nil {
		return nil, err
	}
	return parseFacts(out, strings.Fields(variableFields+" "+sceneQuestions[question]))
}

// recordScene writes the recording of the release whose program the site has.
func recordScene(at *site) {
	last := releases[len(releases)-1]
	if version := at.run("version"); !strings.Contains(version, last) {
		at.Fatalf("got the version %q, want the commit %s", version, last)
	}
	r := recording{}
	playScene(at, func(s *scene, act string) {
		wait.Until(s.T, "answers that no longer change", func() bool {
			time.Sleep(6 * time.Second) // two rounds outlast the interval of the probes
			previous := r[act]
			r[act] = map[string]facts{}
			for _, question := range allQuestions() {
				answer, err := s.ask(question)
				s.must(err)
				r[act][question] = answer
			}
			return reflect.DeepEqual(previous, r[act])
		})
	})
	text, err := json.MarshalIndent(r, "", "\t")
	at.must(err)
	at.must(os.WriteFile(recordingFile, append(text, '\n'), 0o644))
}
