package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

func TestFailoverIsReadyOnlyIfEachVoterCanSave(t *testing.T) {
	for _, layout := range []string{"witness", "5"} {
		if testing.Short() && layout != "witness" {
			continue
		}
		t.Run(layout, func(t *testing.T) {
			onStage(t, layout, world.Services, func(s *stage) {
				time.Sleep(15 * time.Second) // A node that still has something to flush would end at a read-only disk.
				expect := func(voter *world.Machine, harm func(*world.Service) func(), reason string) {
					mend := harm(voter.Services[0])
					s.await("the status has "+reason+" of "+voter.Name, func() bool {
						status := s.cluster.Status(s.t.Context())
						findings := slices.Clone(status.Problems)
						for _, p := range status.Problems {
							findings = append(findings, status.FindingsOf(p)...)
						}
						return slices.ContainsFunc(findings, func(p admin.Problem) bool {
							return !p.Notice && p.Reason == "failover is not ready: "+reason &&
								strings.Contains(p.Remedy, voter.Address(world.StoragePort))
						})
					})
					mend()
					s.awaitHealth()
				}
				expect(s.master, (*world.Service).MakeReadOnly, "CANNOT_SAVE")
				expect(s.slaves[0], (*world.Service).MakeReadOnly, "CANNOT_SAVE")
				expect(s.slaves[0], (*world.Service).Fill, "DISK_FULL")
				if layout == "witness" {
					i := slices.IndexFunc(s.world.Machines, func(m *world.Machine) bool { return m.Name == "w" })
					expect(s.world.Machines[i], (*world.Service).MakeReadOnly, "WITNESS_CANNOT_SAVE")
					expect(s.world.Machines[i], (*world.Service).Fill, "WITNESS_DISK_FULL")
				}
			})
		})
	}
}
