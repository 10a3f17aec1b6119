package core

import "testing"

func TestTheBudgetsOfAProxyFitIntoItsHeap(t *testing.T) {
	const heap, classic = 800, 800 / 4
	c := &Core{o: Options{MaxHeld: heap / 4}}
	c.Waiting.most = heap / 8 * 5
	if got := c.mostHeld(); got != c.o.MaxHeld {
		t.Errorf("while nothing waits, slow consumers may hold %d bytes", got)
	}
	for c.Waiting.Take(1) {
		if sum := c.Waiting.used.Load() + c.mostHeld() + classic; sum > heap {
			t.Fatalf("beside %d bytes that wait, the budgets add up to %d", c.Waiting.used.Load(), sum)
		}
	}
}

func TestPollsDoNotPileUpBeyondTheMemory(t *testing.T) {
	const most, front = 800 << 20, 5000
	for used, want := range map[int64]int{
		0: 2*10_000 + spareRunning - front, most: most / 8 / runningCost, 2 * most: leastRunning,
	} {
		c := &Core{o: Options{MaxReceives: 10_000}, lines: lines{front: front}}
		c.Waiting.most = most
		c.Waiting.used.Store(used)
		c.receives.Store(front)
		polls := 0
		for c.Admit(0).Crowded() == nil {
			polls++
		}
		if polls != want {
			t.Errorf("beside %d bytes that wait, %d polls have begun, want %d", used, polls, want)
		}
	}
}
