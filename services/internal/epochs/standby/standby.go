package standby

import (
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/identity"
)

// NodeID is the default brokerId of a standby. No id that is derived from a list of nodes is as high.
const NodeID = 1000

// Settings are a service's settings about the two sites of its group.
type Settings struct {
	// ConfigKeyPrefix stands before the names peers, standby and drill in the service's configuration.
	ConfigKeyPrefix string
	// OwnAddress is the address that the process advertises.
	OwnAddress     string
	Peers, Standby []string
	RunsDrill      bool
}

// IsStandby reports whether the process is the standby.
func (k Settings) IsStandby() bool { return slices.Contains(k.Standby, k.OwnAddress) }

// OtherSiteAddrs returns the addresses at the other site that the process may call.
func (k Settings) OtherSiteAddrs() []string {
	switch {
	case k.RunsDrill:
		return nil
	case k.IsStandby():
		return k.Peers
	}
	return k.Standby
}

// Check returns an error that names the key if the settings cannot work.
func (k Settings) Check() error {
	key := k.ConfigKeyPrefix + "standby"
	switch {
	case k.RunsDrill && !k.IsStandby():
		return errdefs.Invalid(k.ConfigKeyPrefix+"drill", "is only for the standby, and %s does not name %s",
			key, k.OwnAddress)
	case len(k.Standby) == 0:
		return nil
	case len(k.Standby) > 1:
		return errdefs.Invalid(key, "has %d entries, and a broker group has one standby", len(k.Standby))
	case len(k.Peers) == 0:
		return errdefs.Invalid(key, "needs the group's nodes in %speers, also if there is only one", k.ConfigKeyPrefix)
	}
	if err := identity.CheckAddress(key, k.Standby[0]); err != nil {
		return err
	}
	if err := identity.CheckPeers(k.ConfigKeyPrefix+"peers", k.Peers, k.Peers[0], nil); err != nil {
		return err
	}
	for _, peer := range k.Peers {
		if identity.Is(k.Standby[0], []identity.Own{{Key: key, Address: peer}}) != "" {
			return errdefs.Invalid(key, "%s is also one of %speers", k.Standby[0], k.ConfigKeyPrefix).
				WithRemedy("list the standby only in %s", key)
		}
	}
	return nil
}
