package app

import (
	"math/rand/v2"
	"path/filepath"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// rocketMQFile is written only by a RocketMQ broker, and is in no backup.
const rocketMQFile = "config/consumerFilter.json"

// newEpochID returns a random id, with the mark of shared routes if the log has that mark or begins with it. Later
// epochs repeat the mark, because an epoch can take the place of the first one.
func (a *app) newEpochID() uint64 {
	id := max(1, rand.Uint64())
	if a.hasSharedRoutes() {
		id = epochs.IDWithSharedRoutesTag(id)
	}
	return id
}

func (a *app) hasSharedRoutes() bool {
	if history := a.role.State().Lineage.Epochs; len(history) > 0 {
		return epochs.IDHasSharedRoutesTag(history.First().ID)
	}
	has := func(name string) bool {
		_, err := a.fs.Stat(filepath.Join(a.cfg.StorePathRootDir, name))
		return err == nil
	}
	// The clients of a RocketMQ cluster have always been sent to the master.
	comesFromRocketMQ := a.cfg.Master.Legacy || has(rocketMQFile)
	return a.log.End() == 0 || has(epochs.SharedRoutesFile) || comesFromRocketMQ
}
