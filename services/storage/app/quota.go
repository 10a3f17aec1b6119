package app

import (
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// checkQuota accepts any rate that is not in use, as a broker.conf may have one.
func (c *Config) checkQuota() error {
	if c.HAFlowControlEnable && c.MaxHATransferByteInSecond < 1 {
		return errdefs.Invalid("maxHaTransferByteInSecond", "%v lets no slave catch up", c.MaxHATransferByteInSecond).
			WithRemedy("raise it, or set haFlowControlEnable to false")
	}
	return nil
}

// quota returns the limit for slaves that catch up.
func (a *app) quota() (q replication.Quota) {
	if !a.cfg.HAFlowControlEnable {
		return q
	}
	q.BytesPerSecond = int64(a.cfg.MaxHATransferByteInSecond)
	q.Writable = func() bool { return a.role.State().Writable }
	if a.cfg.HA.MasterRole == syncMaster {
		q.Required = a.cfg.HA.Required
	}
	return q
}
