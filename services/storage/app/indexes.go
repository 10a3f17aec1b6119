package app

import (
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/nearest"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/keyindex"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// Values of messageIndexEnable.
const (
	indexAuto = "auto"
	indexOn   = "true"
	indexOff  = "false"
)

const (
	// indexReserve is the free space that the key index leaves alone, bytes.
	indexReserve = 64 << 20
	// Together these keep an index file below 2 GiB, which is what RocketMQ can map.
	maxIndexSlots, maxIndexEntries = 50_000_000, 90_000_000
	minIndexEntries                = 100
)

func (c *Config) checkIndex() error {
	switch {
	case !nearest.Fold(&c.MessageIndexEnable, indexAuto, indexOn, indexOff):
		return errdefs.Invalid("messageIndexEnable", "%q is none of auto, true, false", c.MessageIndexEnable)
	case c.MaxHashSlotNum < 0 || c.MaxHashSlotNum > maxIndexSlots:
		return errdefs.Invalid("maxHashSlotNum", "%d is not within 0 and %d", c.MaxHashSlotNum, maxIndexSlots)
	case c.MaxIndexNum != 0 && (c.MaxIndexNum < minIndexEntries || c.MaxIndexNum > maxIndexEntries):
		return errdefs.Invalid("maxIndexNum", "%d is neither 0 nor within %d and %d",
			c.MaxIndexNum, minIndexEntries, maxIndexEntries)
	}
	return nil
}

// addKeyIndex has the dispatcher feed the key index, and returns how it is searched; nil when it is switched off.
func (a *app) addKeyIndex() store.Keys {
	c := a.cfg
	if c.MessageIndexEnable == indexOff {
		return nil
	}
	start := derived.AtFirstRead
	if c.MessageIndexEnable == indexOn || keyindex.Exists(a.fs, c.StorePathRootDir) {
		start = derived.AtOnce
	}
	index := keyindex.New(a.fs, c.StorePathRootDir, keyindex.Options{
		Layout:  keyindex.Layout{Slots: int32(c.MaxHashSlotNum), Entries: int32(c.MaxIndexNum)},
		Reserve: indexReserve, Flushed: a.log.Checkpoint().SetIndex, Log: a.env.Logger,
		SyncsInPieces: c.FlushDiskType == syncFlush,
	})
	return struct {
		*keyindex.Index
		*derived.Feed
	}{index, a.dispatch.Add("keys", index, start)}
}

// indexes describes the indexes that have been started.
func (a *app) indexes() (out []*storagev1.IndexStatus) {
	for _, s := range a.dispatch.Indexes() {
		if !s.Started {
			continue
		}
		status := &storagev1.IndexStatus{Name: s.Name, LagBytes: s.Lag}
		if s.Err != nil {
			status.Error = s.Err.Error()
		}
		out = append(out, status)
	}
	return out
}
