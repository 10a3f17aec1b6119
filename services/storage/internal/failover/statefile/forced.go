package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// forcedSuffix names the file beside the lineage that has the record of a forced promotion.
const forcedSuffix = "-forced"

// forcedPromotionJSON is the record as the FORMAT.md of package epoch has it.
type forcedPromotionJSON struct {
	Epoch     int64   `json:"epoch"`
	EpochID   uint64  `json:"epochId"`
	Survivors []int64 `json:"survivors"`
}

// ReadForcedPromotion returns what WriteForcedPromotion has saved, or the zero value.
func (f *Files) ReadForcedPromotion() (epoch.ForcedPromotion, error) {
	data, source, err := durable.ReadChecked(f.fsys, f.lineagePath+forcedSuffix)
	if errors.Is(err, fs.ErrNotExist) || source == durable.Backup { // The backup lacks a survivor.
		return epoch.ForcedPromotion{}, nil
	}
	var saved forcedPromotionJSON
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	if err != nil {
		return epoch.ForcedPromotion{}, fmt.Errorf("read the record of the forced promotion: %w", err)
	}
	key := epochs.Key{Number: saved.Epoch, ID: saved.EpochID}
	return epoch.ForcedPromotion{Epoch: key, Survivors: saved.Survivors}, nil
}

// WriteForcedPromotion replaces the saved record. If the new one cannot be written, as on a full disk, it is enough
// that the old one is removed: a master without a record makes no exception for any node.
func (f *Files) WriteForcedPromotion(r epoch.ForcedPromotion) error {
	data, err := json.Marshal(forcedPromotionJSON{r.Epoch.Number, r.Epoch.ID, r.Survivors})
	if err == nil && len(r.Survivors) > 0 && durable.WriteChecked(f.fsys, f.lineagePath+forcedSuffix, data) == nil {
		return nil
	}
	return durable.RemoveNote(f.fsys, f.lineagePath+forcedSuffix)
}
