package coordinator

import (
	"slices"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// ArrivalTime is how long a connection must outlast an answer for that to count as arrived. The caller of
// Batch.Forwarded must notice a silent connection sooner.
const ArrivalTime = 32 * time.Second

// arrivals are the forwarded batches about which no consumer has reported through this client, by delivery.
type arrivals struct {
	mu    sync.Mutex
	all   map[uint64]arrival
	timer *time.Timer // nil while there are none
}

type arrival struct {
	handle  string
	written time.Time
	broken  func() bool
}

func (a *arrivals) drop(delivery uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.all, delivery)
}

func (c *Client) awaitArrival(delivery uint64, handle string, broken func() bool) {
	a := &c.arrivals
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timer == nil {
		a.all, a.timer = map[uint64]arrival{}, time.AfterFunc(ArrivalTime, func() { c.confirmArrivals(false) })
	}
	a.all[delivery] = arrival{handle, time.Now(), broken}
}

// confirmArrivals reports the batches whose connection has outlasted them; when the client closes, the younger ones
// too. The reports of a failed call are made again, until the coordinator would have ended their leases.
func (c *Client) confirmArrivals(closing bool) {
	deliveries, reports := c.arrivals.due(closing)
	for part := range slices.Chunk(reports, maxReports) {
		if closing {
			c.post(part)
		} else if errs := c.settle(c.life, part...); !outage(errs[0]) {
			for _, delivery := range deliveries[:len(part)] {
				c.arrivals.drop(delivery)
			}
		}
		deliveries = deliveries[len(part):]
	}
	a := &c.arrivals
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.timer == nil:
	case len(a.all) > 0 && !closing:
		a.timer.Reset(time.Second)
	default:
		a.timer.Stop()
		a.all, a.timer = nil, nil
	}
}

func (a *arrivals) due(closing bool) (deliveries []uint64, reports []*report) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for delivery, x := range a.all {
		switch age := time.Since(x.written); {
		case age < ArrivalTime && !closing:
		case x.broken() || age > 4*ArrivalTime:
			delete(a.all, delivery)
		default:
			deliveries = append(deliveries, delivery)
			reports = append(reports, &report{Handle: x.handle, Outcome: sent, Transit: configsyncv1.Transit_TRANSIT_ARRIVED})
		}
	}
	return deliveries, reports
}
