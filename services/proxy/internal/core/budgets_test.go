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
