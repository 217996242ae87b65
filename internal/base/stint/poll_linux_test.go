package stint

import (
	"os"
	"runtime"
	"sync"
	"testing"
)

func TestARestLetsWaitingInputGoFirst(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	received := make(chan struct{}, 1)
	var reader sync.WaitGroup
	reader.Go(func() {
		for one := make([]byte, 1); ; received <- struct{}{} {
			if _, err := r.Read(one); err != nil {
				return
			}
		}
	})
	defer r.Close()
	defer reader.Wait()
	defer w.Close()
	const rounds = 100
	first := 0
	for range rounds {
		runtime.Gosched() // the reader begins to wait
		if _, err := w.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		// The first rest may end just before the reader runs, because both become ready together.
		new(Work).Rest()
		new(Work).Rest()
		first += len(received)
		<-received
	}
	// On a busy machine, the thread that has found the input may be suspended before it passes the reader on.
	if first < rounds/2 {
		t.Errorf("the input went first in %d of %d rounds, want most", first, rounds)
	}
}

// Work that has no idle moment to wait for must go on all the same.
func TestARestEndsOnABusyProcessor(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	rested := make(chan struct{})
	go func() {
		defer close(rested)
		new(Work).Rest()
	}()
	for {
		select {
		case <-rested:
			return
		default:
			runtime.Gosched()
		}
	}
}
