package core

import "testing"

func TestOnlyPollsThatPileUpAreRefusedForMemory(t *testing.T) {
	const most = 800 << 20
	for used, want := range map[int64]int{0: most / 8 * 9 / pollCost, most: most / 8 / pollCost, 2 * most: leastPolls} {
		c := &Core{o: Options{MaxReceives: 10_000}}
		c.Waiting.Size = most
		c.Waiting.TakeUpTo(used, used)
		c.receives.Store(10_000) // such as those that wait for their quota
		polls := 0
		for c.beginPoll() {
			polls++
		}
		if err := c.Admit(0, nil).Crowded(); polls != want || err != nil {
			t.Errorf("beside %d bytes that wait, %d polls have begun, want %d; a new receive gets %v", used, polls, want, err)
		}
	}
}
