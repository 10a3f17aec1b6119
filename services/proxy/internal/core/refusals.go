package core

import (
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// bottlenecks has the label and the operator's words for each part of a broker group that can limit its sends.
var bottlenecks = [route.BottleneckCount]struct{ label, cause, remedy string }{
	route.MasterBottleneck: {
		"master", "the master's processor, or the link to the master, is the limit",
		"give the master more CPU or a faster link, or add a broker group",
	},
	route.LinkBottleneck: {
		"link", "the link to the slaves is full, or the slaves are slow",
		"speed up the link or the slaves' disks, compress the messages, or add a broker group",
	},
	route.DiskBottleneck: {
		"disk", "the master's disk is the limit",
		"give the nodes faster disks, compress the messages, or add a broker group",
	},
}

// RecentLimits describes the limits that this proxy or one of its broker groups has lately reached.
func (c *Core) RecentLimits() []*clusterv1.Limit {
	all := c.Limits.Report()
	for _, b := range c.Brokers() {
		if at, by := b.LastRefusal(); time.Since(at) < overload.ReportedFor {
			all = append(all, &clusterv1.Limit{
				Problem: fmt.Sprintf("the proxy refuses some sends to %s: %s", b.Name, bottlenecks[by].cause),
				Remedy:  bottlenecks[by].remedy, RefusesSends: true,
			})
		}
	}
	return all
}

// observeRefusedSends reports every series from the start, so that an alert sees the first refusal as an increase.
func (c *Core) observeRefusedSends(see instrument.Observe) {
	see(c.Limits.Count(overload.LimitProcessor), attribute.String("limit", "processor"))
	see(c.Limits.Count(overload.LimitSendMemory), attribute.String("limit", "memory"))
	for _, b := range c.Brokers() {
		for by := range route.BottleneckCount {
			see(b.RefusedSends(by), attribute.String("limit", bottlenecks[by].label), attribute.String("broker", b.Name))
		}
	}
}
