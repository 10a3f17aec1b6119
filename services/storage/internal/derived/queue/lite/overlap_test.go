package lite

import (
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/storage/internal/derived/overlaptest"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
)

func TestTruncatedUnitsAreNotWrittenWhileTheyAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, fsys := newTable(t)
		name := rocketmq.LiteQueue("p", "a")
		log := []entry{{name, 0}, {name, 1}, {name, 2}, {name, 3}}
		readLog(table, log, 0)
		testkit.Must(t, table.Save())
		q, _ := table.Lookup(name)
		overlaptest.WriterWaits(t, fsys, func() error {
			_, err := table.Read(q, 0, make([]queuefile.Unit, len(log)))
			return err
		}, func() error {
			if err := table.Truncate(unitOf(2).LogOffset); err != nil {
				return err
			}
			readLog(table, log, 2)
			return table.Save()
		})
	})
}
