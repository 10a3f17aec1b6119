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

func TestOnlyPollsThatPileUpAreRefusedForMemory(t *testing.T) {
	const most = 800 << 20
	for used, want := range map[int64]int{0: most / 8 * 9 / pollCost, most: most / 8 / pollCost, 2 * most: leastPolls} {
		c := &Core{o: Options{MaxReceives: 10_000}}
		c.Waiting.most = most
		c.Waiting.used.Store(used)
		c.receives.Store(10_000) // such as those that wait for their quota
		polls := 0
		for c.beginPoll() {
			polls++
		}
		if err := c.Admit(0).Crowded(); polls != want || err != nil {
			t.Errorf("beside %d bytes that wait, %d polls have begun, want %d; a new receive gets %v", used, polls, want, err)
		}
	}
}
