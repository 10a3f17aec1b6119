package cluster

import (
	"path/filepath"
	"slices"

	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
)

// Witness is a storage process without a log, the third voter of pairs.
type Witness struct {
	*faults.Process
	Addr, Dir string
}

// Witness returns a witness with these settings, and with the launcher's present Security. It is not started.
func (l *Launcher) Witness(name string, settings ...string) *Witness {
	w := &Witness{Addr: l.Addr(), Dir: filepath.Join(l.Dir, name)}
	own := []string{"brokerRole=WITNESS", "listen=" + w.Addr, "storePathRootDir=" + w.Dir}
	// Like config sync, a witness has no raw port to protect.
	w.Process = l.Process(Storage, name, slices.Concat(l.Common, own, l.securitySettings(ConfigSync), settings)...)
	return w
}

// PairSettings are the settings of the storages of a pair that has this witness, for Start.
func (w *Witness) PairSettings() []string {
	// A master with ha.refuseWithoutReplicas would not go on alone.
	return []string{"ha.witness=" + w.Addr, "ha.refuseWithoutReplicas=false"}
}
