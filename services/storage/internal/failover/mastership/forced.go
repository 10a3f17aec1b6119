package mastership

import (
	"slices"

	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// loadForcedPromotion reads the saved record. Without one, empty nodes wait for the usual number of peers.
func (m *Manager) loadForcedPromotion() {
	forced, err := m.stateFiles.ReadForcedPromotion()
	if err != nil {
		m.slog.Warn("the survivors of the forced promotion are not known", "error", err)
	}
	m.updateState(func(s *State) { s.forcedPromotion = forced })
}

// saveForcedPromotion makes the record of a forced promotion durable, and then current.
func (m *Manager) saveForcedPromotion(next epoch.ForcedPromotion) error {
	if old := m.State().forcedPromotion; old.Epoch == next.Epoch && slices.Equal(old.Survivors, next.Survivors) {
		return nil
	}
	if err := m.stateFiles.WriteForcedPromotion(next); err != nil {
		return err
	}
	m.updateState(func(s *State) { s.forcedPromotion = next })
	return nil
}

// recordSurvivor adds a slave to the record of a forced promotion before it may follow, so its promises count.
func (m *Manager) recordSurvivor(f *follower) error {
	if !f.confirmsPuts() {
		return nil
	}
	return m.saveForcedPromotion(m.State().forcedPromotion.WithSurvivor(f.id, m.peers.GroupSize()))
}
