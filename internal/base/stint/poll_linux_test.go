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
	for round := range 100 {
		runtime.Gosched() // the reader begins to wait
		if _, err := w.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		// A rest may end just before the reader runs, because both become ready together, and the scheduler does not
		// keep their order. Without rests, the reader would not run at all.
		for range 10 {
			new(Work).Rest()
		}
		select {
		case <-received:
		default:
			t.Fatalf("round %d: the input still waits", round)
		}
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
