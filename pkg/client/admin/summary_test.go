package admin

import (
	"strings"
	"testing"
	"time"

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

func TestTheFirstLineNamesTheProxiesThatMissTheMaster(t *testing.T) {
	for node, sends := range []string{
		"Sends work.", "Sends work, except through mq-1:8081, where the master is not reached.",
	} {
		c := newScene(3)
		c.kill(2)
		c.master().InBroker = true
		c.proxies[node].Host, c.proxies[node].Routes[0].HasMaster = hostOf(c.storages[node].Addr), false
		wantOneProblem(t, c.status(), "mq-2 is down. "+sends+" A second failure would stop them.")
	}
}

func TestANoticeAboutLagDoesNotClaimGrowth(t *testing.T) {
	now := time.Now()
	n := leftOvers{"g": {lag: 30, arrived: now.Add(-time.Minute)}}.notices(now, []string{"g"})[0]
	if !strings.HasPrefix(n.Text, "The consumer group g has no members and a lag of 30 messages") ||
		strings.Contains(n.Mark+n.Text, "grow") {
		t.Errorf("the notice is %+v", n)
	}
}
