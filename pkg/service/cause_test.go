package service

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

func TestACloseDoesNotRepeatTheCauseOfTheStop(t *testing.T) {
	gone := errdefs.New(errdefs.DataLoss, "GONE", "the folder is gone")
	flush := errdefs.New(errdefs.DataLoss, "NOT_FLUSHED", "the flush has failed")
	for err, reported := range map[error]bool{gone: false, flush.Wrap(gone): false, flush.Wrap(errors.New("EIO")): true} {
		queues := closer{name: "queues", f: func(error) error { return err }}
		if got := closeAll([]closer{queues}, time.Hour, fmt.Errorf("folder: %w", gone)); (got != nil) != reported {
			t.Errorf("a close that fails with %q is reported as %v", err, got)
		}
	}
}
