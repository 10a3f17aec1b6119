package console

import (
	"github.com/tandemlog/tandem/pkg/client/admin"
)

// servedBy returns the cluster for calls that only a master serves. In a broker group that fails the check as of the
// last status, they fail at once with a remedy, because a visitor would rather know that than wait for an election.
func (v *view) servedBy(c *admin.Cluster, check func(*admin.BrokerStatus) error) *admin.Cluster {
	return c.Skipping(func(broker string) error {
		for _, b := range v.replication.Load().brokers {
			if b.Name == broker {
				return check(&b)
			}
		}
		return nil
	})
}

// led returns the cluster for calls to the leading config sync nodes, or an error that a page can show.
func (v *view) led() (*admin.Cluster, error) {
	c, err := v.reached()
	if err != nil {
		return nil, err
	}
	return v.servedBy(c, (*admin.BrokerStatus).CheckLeader), nil
}
