package series

import (
	"io"
	"log"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// interruption calls a function once before the next transaction, which bbolt announces to its logger.
type interruption struct {
	bbolt.Logger
	next func()
}

func (i *interruption) Debugf(string, ...any) {
	if f := i.next; f != nil {
		i.next = nil
		f()
	}
}

// TestNewSeriesDuringQuery stores a new series after a query has read the names, and before its transaction begins.
func TestNewSeriesDuringQuery(t *testing.T) {
	q := Query{From: day, To: day.Add(time.Hour)}
	for name, count := range map[string]func(*Store) (int, error){
		"Sum": func(s *Store) (int, error) {
			sum, err := s.Sum(q)
			return int(sum.Runs), err
		},
		"Results": func(s *Store) (n int, err error) {
			err = s.Results(q, true, func(*probe.Result) bool { n++; return true })
			return n, err
		},
		"Latest": func(s *Store) (int, error) {
			all, err := s.Latest()
			return len(all), err
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, Options{})
			file := s.db.Path()
			hook := &interruption{Logger: &bbolt.DefaultLogger{Logger: log.New(io.Discard, "", 0)}}
			must(t, s.db.Close())
			db, err := openDB(file, bbolt.Options{Logger: hook, NoSync: true})
			must(t, err)
			s.db = db

			must(t, s.Append([]probe.Result{run("old", day, 5)}))
			hook.next = func() {
				must(t, s.Append([]probe.Result{run("new", day, 5)}))
				must(t, s.Checkpoint())
			}
			for _, want := range []int{1, 2} { // only the second query knows the new series
				if got, err := count(s); got != want || err != nil {
					t.Errorf("got %d runs, %v; want %d", got, err, want)
				}
			}
		})
	}
}
