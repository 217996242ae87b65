package broker

import "testing"

func TestPauseEndsOnceWithItsLastReason(t *testing.T) {
	reasons := []pauseReason{forConnect, forAuthenticator, forAuthorizer, forCongestion, forQuota, forMemory, forAcks, forSubscription}
	for i, last := range reasons {
		var p inputPause
		for _, r := range reasons {
			p.begin(r)
		}
		for k, r := range reasons {
			if k != i {
				p.end(r)
			}
		}
		if p.resume() || !p.has(last) {
			t.Errorf("reason %d alone does not keep the input paused", i)
		}
		p.end(last)
		if !p.resume() {
			t.Errorf("the input stays paused after reason %d has ended", i)
		}
		if p.resume() {
			t.Errorf("the input resumes twice after reason %d", i)
		}
	}
}

func TestPauseUntilWoken(t *testing.T) {
	var p inputPause
	p.end(forQuota)
	if p.resume() {
		t.Error("an input resumes that was not paused")
	}
	p.begin(untilWoken)
	if !p.resume() {
		t.Error("the input stays paused")
	}
}
