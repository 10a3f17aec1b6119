package witness

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

const (
	suffix  = ".record"
	version = 1
)

var errOtherVersion = errdefs.New(errdefs.FailedPrecondition, epoch.ReasonNoWitness,
	"the pair's file is of another version").WithRemedy("run the version that wrote the file, or remove it")

// recordJSON is a record as FORMAT.md has it.
type recordJSON struct {
	Version         int     `json:"version"`
	ID              uint64  `json:"id"`
	FirstEpoch      int64   `json:"firstEpoch"`
	FirstEpochStart int64   `json:"firstStart"`
	FirstEpochID    uint64  `json:"firstId"`
	Epoch           int64   `json:"epoch"`
	EpochID         uint64  `json:"epochId"`
	Seq             int64   `json:"number"`
	InSyncNodeIDs   []int64 `json:"nodes"`
	SharedEnd       int64   `json:"shared"`
}

func (k *Service) recordPath(broker string) string { return filepath.Join(k.dir, broker+suffix) }

// readRecord returns the zero value where the pair has no file that can be trusted.
func (k *Service) readRecord(broker string) (epoch.WitnessRecord, error) {
	data, source, err := durable.ReadChecked(k.opts.FS, k.recordPath(broker))
	var s recordJSON
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return epoch.WitnessRecord{}, nil
	case err != nil && !errors.Is(err, durable.ErrCorrupt):
		return epoch.WitnessRecord{}, err
	case err != nil, source == durable.Backup, json.Unmarshal(data, &s) != nil:
		k.opts.Log.Warn("the file of a pair is broken or gone: the pair gets a new one", "file", k.recordPath(broker))
		return epoch.WitnessRecord{}, nil //nolint:nilerr // a new record is always safe
	case s.Version != version:
		return epoch.WitnessRecord{}, errOtherVersion.With("file", k.recordPath(broker))
	}
	return epoch.WitnessRecord{
		ID: s.ID, FirstEpoch: epochs.Entry{Epoch: s.FirstEpoch, Start: s.FirstEpochStart, ID: s.FirstEpochID},
		Epoch: epochs.Key{Number: s.Epoch, ID: s.EpochID}, Seq: s.Seq, InSync: s.InSyncNodeIDs, SharedEnd: s.SharedEnd,
	}, nil
}

// writeRecord makes r durable. After an error the file may hold r all the same, as if its request had come later.
func (k *Service) writeRecord(broker string, r epoch.WitnessRecord) error {
	data, err := json.Marshal(recordJSON{
		version, r.ID, r.FirstEpoch.Epoch, r.FirstEpoch.Start, r.FirstEpoch.ID,
		r.Epoch.Number, r.Epoch.ID, r.Seq, r.InSync,
		r.SharedEnd,
	})
	if err == nil {
		err = durable.MkdirAll(k.opts.FS, k.dir)
	}
	if err != nil {
		return err
	}
	return durable.WriteChecked(k.opts.FS, k.recordPath(broker), data)
}
