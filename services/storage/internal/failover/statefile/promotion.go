package statefile

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"

	"github.com/tandemlog/tandem/pkg/durable"
)

// promotionSuffix names the file beside the lineage.
const promotionSuffix = "-promotion"

// ReadPromotionEpoch returns the number of the epoch with which the node last became master, or 0.
func (f *Files) ReadPromotionEpoch() (int64, error) {
	data, source, err := durable.ReadChecked(f.fsys, f.lineagePath+promotionSuffix)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && source == durable.Backup: // the backup has an earlier promotion
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("read the epoch of the promotion: %w", err)
	}
	number, err := strconv.ParseInt(string(data), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("read the epoch of the promotion: %w", err)
	}
	return number, nil
}

// WritePromotionEpoch makes the result of ReadPromotionEpoch durable.
func (f *Files) WritePromotionEpoch(number int64) error {
	if err := durable.WriteChecked(f.fsys, f.lineagePath+promotionSuffix, strconv.AppendInt(nil, number, 10)); err != nil {
		return fmt.Errorf("save the epoch of the promotion: %w", err)
	}
	return nil
}
