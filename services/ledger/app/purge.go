package app

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/retention"
)

func (c *Config) checkRetention() error {
	if age := time.Duration(c.FileReservedTime); age != 0 && age < time.Second {
		return errdefs.Invalid("fileReservedTime", "%v is less than 1s", c.FileReservedTime).WithRemedy("0 keeps all entries")
	}
	if c.MaxLogSize < 0 {
		return errdefs.Invalid("maxLogSize", "%v is negative", c.MaxLogSize).WithRemedy("0 keeps all entries")
	}
	return c.checkLogSize(int64(c.MappedFileSizeForEntryData))
}

// checkLogSize refuses a limit that would leave next to nothing when a file of this size goes.
func (c *Config) checkLogSize(file int64) error {
	if c.MaxLogSize == 0 || int64(c.MaxLogSize) >= 2*file {
		return nil
	}
	return errdefs.Invalid("maxLogSize", "%v is less than two files of entries, of %v each",
		c.MaxLogSize, service.Size(file)).
		WithRemedy("raise it; if the other members have a leader, the node can start empty with a smaller " +
			"mappedFileSizeForEntryData")
}

func (a *app) openPurger() error {
	c := a.cfg
	file, _ := a.log.FileSizes()
	err := c.checkLogSize(file)
	if err != nil {
		return err
	}
	a.purger, err = retention.Open(retention.Options{
		FS: a.fs, Root: c.StorePath, MaxAge: time.Duration(c.FileReservedTime), MaxSize: int64(c.MaxLogSize),
		Interval: c.HeartBeatTimeInterval, Log: a.env.Logger, // a floor comes with a heartbeat
	}, a.recovery.Committed, a.log, a.node, a.appender)
	return err
}

// Purge implements rpc.Operator.
func (a *app) Purge(ctx context.Context, before raft.Index) (floor, first raft.Index, err error) {
	if before > raft.Index(a.node.Committed().Load())+1 {
		// A follower or a new leader may not know yet what the caller has seen committed. Without an answer the
		// node judges by what it knows.
		ask, cancel := context.WithTimeout(ctx, a.cfg.MinElectionTimeout)
		_, _ = a.node.Read(ask)
		cancel()
	}
	floor, err = a.purger.RaiseFloor(ctx, before)
	return floor, a.log.First(), err
}
