package app

import (
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/service"
)

// deriveRights hands the section `rights` to the three services.
func deriveRights(d service.Deriver) {
	for _, key := range []string{"mode", "keyFile", "openTo", "auditFile", "allowPlainText"} {
		key = "rights." + key
		d.Inherit(key, "storage."+key, "configsync."+key, "proxy."+key)
	}
	for _, key := range []string{"home", "source", "file"} { // the other two follow config sync
		d.Inherit("rights."+key, "configsync.rights."+key)
	}
}

// checkRights refuses rights in only a part of the process: the other ports would give everything away.
func (c *Config) checkRights() error {
	alike := func(s *authz.Section) bool { return s.Mode == c.Storage.Rights.Mode || s.On() && c.Storage.Rights.On() }
	if !alike(&c.ConfigSync.Rights) || !alike(&c.Proxy.Rights) {
		return errdefs.Invalid("rights.mode", "is %s in storage, %s in configsync and %s in proxy",
			c.Storage.Rights.Mode, c.ConfigSync.Rights.Mode, c.Proxy.Rights.Mode).
			WithRemedy("set rights.mode at the top; a section may then choose between audit and enforce")
	}
	return nil
}

// forMetrics hides names if any of the services enforces ACLs, because they share one debug port.
func (c *Config) forMetrics() (readers *network.Neighbours, hideNames bool) {
	readers, hideNames = c.Storage.Rights.ForMetrics()
	return readers, hideNames || c.ConfigSync.Rights.Mode == authz.Enforce || c.Proxy.Rights.Mode == authz.Enforce
}
