package sim

import (
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

// isHarmed reports whether a fault lasts at the machine that an address names.
func (r *run) isHarmed(addr string) bool {
	host, _, _ := strings.Cut(addr, ":")
	i := slices.IndexFunc(r.world.Machines, func(m *world.Machine) bool {
		return m.Name == host || strings.HasPrefix(m.Address(0), host+":")
	})
	defer r.now.lock()()
	return i < 0 || r.now.harmed(r.world.Machines[i]) // an unknown address is that of a machine that was replaced
}
