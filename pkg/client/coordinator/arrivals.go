package coordinator

import (
	"slices"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// ArrivalTime is how long after an answer the caller of Batch.Written is first asked whether it has arrived.
const ArrivalTime = 32 * time.Second

// maxUnknownTime is how long the lease of a batch whose arrival is unknown is prolonged. It then ends 45 s later, when
// RocketMQ has forgotten a silent consumer too.
const maxUnknownTime = 85 * time.Second

// Arrival is what is known about an answer.
type Arrival int

// The values of Arrival.
const (
	Arrived Arrival = iota
	Missed
	ArrivalUnknown // The consumer is silent, and may be busy with the messages.
)

// arrivals are the forwarded batches about which no consumer has reported through this client, by delivery.
type arrivals struct {
	mu    sync.Mutex
	all   map[uint64]arrival
	timer *time.Timer // nil while there are none
}

type arrival struct {
	handle  string
	written time.Time
	state   func() Arrival
}

func (a *arrivals) drop(delivery uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.all, delivery)
}

func (c *Client) awaitArrival(delivery uint64, handle string, state func() Arrival) {
	a := &c.arrivals
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timer == nil {
		a.all, a.timer = map[uint64]arrival{}, time.AfterFunc(ArrivalTime, func() { c.confirmArrivals(false) })
	}
	a.all[delivery] = arrival{handle, time.Now(), state}
}

// confirmArrivals reports about the batches that are ArrivalTime old; when the client closes, about the younger ones
// too. The reports of a failed call are made again, until the coordinator would have ended their leases.
func (c *Client) confirmArrivals(closing bool) {
	deliveries, reports := c.arrivals.due(closing)
	for part := range slices.Chunk(reports, maxReports) {
		if closing {
			c.post(part)
		} else if errs := c.settle(c.life, part...); !outage(errs[0]) {
			for i, r := range part {
				if r.GetTransit() == configsyncv1.Transit_TRANSIT_ARRIVED {
					c.arrivals.drop(deliveries[i])
				}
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
		age, transit := time.Since(x.written), configsyncv1.Transit_TRANSIT_ARRIVED
		if age < ArrivalTime && !closing {
			continue
		}
		switch state := x.state(); {
		case state == Missed || age > 4*ArrivalTime:
			delete(a.all, delivery)
			continue
		case state == Arrived || closing:
		case age > maxUnknownTime:
			continue
		default:
			transit = configsyncv1.Transit_TRANSIT_UNDER_WAY
		}
		deliveries = append(deliveries, delivery)
		reports = append(reports, &report{Handle: x.handle, Outcome: sent, Transit: transit})
	}
	return deliveries, reports
}
