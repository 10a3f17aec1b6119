package judge

import (
	"testing"
	"time"
)

func TestCrowd(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	for name, tc := range map[string]struct {
		change func(*Crowd)
		want   []Check
	}{
		"nobody notices":            {func(*Crowd) {}, nil},
		"the crowd's requests fail": {func(c *Crowd) { c.Groups[0].Failures = []string{"closed"} }, nil},
		"a send fails":              {func(c *Crowd) { c.Sends = append(c.Sends, LoadSend{}) }, []Check{CrowdedOut}},
		"a receive fails":           {func(c *Crowd) { c.Neighbours[0].Failures = []string{"busy"} }, []Check{CrowdedOut}},
		"a message is late":         {func(c *Crowd) { c.Neighbours[0].Got["order"] = at(14) }, []Check{ClientStalls}},
		"a message never comes":     {func(c *Crowd) { clear(c.Neighbours[0].Got) }, []Check{ClientStalls}},
		"the crowd lacks a message": {func(c *Crowd) { c.Messages++ }, []Check{Skipped}},
		"a slow reader is closed":   {func(c *Crowd) { c.ClosedWhileReading++ }, []Check{NeedlessClose}},
		"the heap passes its limit": {func(c *Crowd) { c.PeakHeap++ }, []Check{OverMemory}},
	} {
		c := Crowd{
			Groups: []Intake{{Got: map[string]time.Time{"catalog": at(99)}}}, Messages: 1,
			Sends:      LoadSends{{ID: "order", Answered: at(10), Confirmed: true}},
			Neighbours: []Intake{{Got: map[string]time.Time{"order": at(13)}}}, Patience: 3 * time.Second,
			PeakHeap: 100, HeapLimit: 100,
		}
		tc.change(&c)
		expectLoadChecks(t, name, c.Check(), tc.want...)
	}
}
