package judge

import (
	"fmt"
	"slices"
	"time"
)

// Intake is what the members of a consumer group have got.
type Intake struct {
	Group string
	// Got has when each message first came.
	Got map[string]time.Time
	// Failures are the errors of pulls and receives.
	Failures []string
}

// Crowd is many consumers that were frozen, cut off or slow for a while, and the healthy clients of the same proxy.
type Crowd struct {
	// Groups are the crowd's consumer groups, for each of which there are so many Messages.
	Groups   []Intake
	Messages int
	// ClosedWhileReading counts the connections that the proxy has ended although their consumers were reading.
	ClosedWhileReading int
	// Sends are those of the healthy producers. Each of the Neighbours must get them within Patience.
	Sends      LoadSends
	Neighbours []Intake
	Patience   time.Duration
	// PeakHeap is the most that was live in the proxy's process, and HeapLimit what that may plan with, in bytes.
	PeakHeap, HeapLimit int64
}

// Check demands that the healthy clients have noticed nothing, and that the crowd has got its messages in the end.
func (c Crowd) Check() []Finding {
	found := c.Sends.find(CrowdedOut, fmt.Sprintf("of the %d beside a crowd have failed", len(c.Sends)),
		func(s LoadSend) bool { return !s.Confirmed })
	for _, n := range c.Neighbours {
		found = append(found, c.checkNeighbour(n)...)
	}
	lacks := func(g Intake) bool { return len(g.Got) < c.Messages }
	if i := slices.IndexFunc(c.Groups, lacks); i >= 0 {
		found = append(found, Findingf(Skipped, "%d of the crowd's %d groups lack messages; the first is %s, with %d of %d",
			count(c.Groups, lacks), len(c.Groups), c.Groups[i].Group, len(c.Groups[i].Got), c.Messages))
	}
	if c.ClosedWhileReading > 0 {
		found = append(found, Findingf(NeedlessClose, "the proxy has closed %d connections of consumers that were reading",
			c.ClosedWhileReading))
	}
	if c.PeakHeap > c.HeapLimit { // The text leaves the measurement out, which differs between equal histories.
		found = append(found, Findingf(OverMemory, "the proxy's process has held more than its heap limit of %d MiB",
			c.HeapLimit>>20))
	}
	return found
}

func (c Crowd) checkNeighbour(n Intake) (found []Finding) {
	if len(n.Failures) > 0 {
		found = append(found, Findingf(CrowdedOut, "%d requests of %s have failed beside a crowd; the first: %s",
			len(n.Failures), n.Group, n.Failures[0]))
	}
	late := fmt.Sprintf("beside a crowd have waited for %s for over %v", n.Group, c.Patience)
	return append(found, c.Sends.find(ClientStalls, late, func(s LoadSend) bool {
		came, got := n.Got[s.ID]
		return s.Confirmed && (!got || came.Sub(s.Answered) > c.Patience)
	})...)
}
