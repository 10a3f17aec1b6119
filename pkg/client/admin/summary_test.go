package admin

import (
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

func wantOneProblem(t *testing.T, s *Status, summary string) {
	t.Helper()
	if len(s.Problems) != 1 || s.Problems[0].Summary != summary {
		t.Errorf("got %+v, want only %q", s.Problems, summary)
	}
}

func TestASilentSlaveIsNoSpare(t *testing.T) {
	c := newScene(3)
	c.storages[1].Status, c.storages[1].Err = nil, errSilent
	c.master().Slaves = []*storagev1.SlaveStatus{{NodeId: 1, InSync: true}, {NodeId: 2, InSync: true}}
	wantOneProblem(t, c.status(), "The storage mq-1:10911 is down. Sends work. A second failure would stop them.")
}

func TestASlaveThatIsAskedAloneDoesNotDenyItsMaster(t *testing.T) {
	slave := newScene(2).storages[1]
	slave.Status.DiskForecast = &storagev1.DiskForecast{}
	wantOneProblem(t, StatusOf([]diagnosis.Storage{slave}),
		"The disk of mq-1:10911 will be full within the hour. Sends may work, but this machine cannot ask the master.")
}
