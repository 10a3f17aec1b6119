package scale

import (
	"testing"
	"time"
)

func TestUsageTellsTheNodeFromTheMachine(t *testing.T) {
	u := usage{at: time.Time{}.Add(10 * time.Second)}
	u.setMachine("cpu  700 10 250 500 100 10 30 400 0 0\ncpu0 1 2 3")
	u.master.add("7 (a) name) S 1 7 7 0 -1 4194560 999 0 3 0 300 200 0 0 20")
	u.clients.add("8 (scale) R 1 8 8 0 -1 4194560 999 0 0 0 150 50 0 0 20")
	u.slaves.add("")
	const want = "us of CPU a send: master 50 (kernel 20), slaves 0, clients 20; " +
		"cores: master 0.50, other programs 0.30, stolen 0.40, idle 0.60; major faults of the master: 3"
	if got := u.since(usage{}, 100_000); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
