package app

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

func TestAWitnessIsForAPair(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"":                       func(*Config) {},
		"ha.peers has 3 nodes":   func(c *Config) { c.HA.Peers = append(c.HA.Peers, "c:1") },
		"without ha.failover":    func(c *Config) { c.HA.Failover = false },
		"is a node of this pair": func(c *Config) { c.HA.Witness = "b:1" },
		"ha.witness":             func(c *Config) { c.HA.Witness = "w" },
		"calls from other machines": func(c *Config) {
			*c = *defaultConfig()
			c.BrokerRole, c.Listen, c.Advertise = witnessOnly, "0.0.0.0:10911", "w:10911"
		},
		"the last sends":             func(c *Config) { c.BrokerRole = asyncMaster },
		"belongs to no broker group": func(c *Config) { c.BrokerRole = witnessOnly },
	} {
		c := defaultConfig()
		c.BrokerRole, c.HA.Failover, c.HA.Peers, c.HA.Witness = syncMaster, true, []string{c.Listen, "b:1"}, "w:1"
		c.Rights.KeyFile = rightstest.New(t).KeyFile
		change(c)
		if err := c.Validate(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// pairOf makes a master and a slave that have this witness.
func pairOf(witness *node, change ...func(*Config)) (master, slave *node) {
	g := group(witness.t, syncMaster, 1, append(change, func(c *Config) {
		c.HA.Failover, c.HA.Witness, c.HA.FailoverTimeout = true, witness.cfg.Listen, 2*time.Second
	})...)
	return g[0], g[1]
}

// awaitGroupReason waits for the reason why the group is not ready; "": it is ready.
func (n *node) awaitGroupReason(reason string) *storagev1.FailoverStatus {
	n.t.Helper()
	return n.await("the group reason "+reason, func(s *storagev1.StatusResponse) bool {
		return s.GetFailover().GetGroupReason() == reason && s.GetFailover().GetGroupReady() == (reason == "")
	}).GetFailover()
}

func TestWhatAMasterConfirmsAloneIsOnItsDisk(t *testing.T) {
	t.Parallel()
	m, s := pairOf(newNode(t, 0, witnessOnly).start(), func(c *Config) { c.FlushIntervalCommitLog = time.Hour })
	disk := memfs.New()
	m.fs = disk
	s.start()
	m.start().awaitGroupReason("")
	m.fill(10)
	s.halt()
	m.awaitGroupReason("ONE_COPY")
	r := m.put([]byte("one copy"))
	if flushed := m.status().GetWatermarks().GetFlushedOffset(); r.GetStatus() != storagev1.PutStatus_PUT_STATUS_PUT_OK ||
		flushed < r.GetOffset()+int64(r.GetSize()) {
		t.Errorf("%v, with the log flushed up to %d", r, flushed)
	}
	r = m.put([]byte("two copies"), func(r *storagev1.PutRequest) { r.Acks = new(int32(1)) })
	if r.GetStatus() != storagev1.PutStatus_PUT_STATUS_SLAVE_NOT_AVAILABLE {
		t.Errorf("a put that asks for a slave: %v", r)
	}

	// The slave lacks a confirmed message, so it waits for the master.
	m.halt()
	s.start().await("its obstacle", func(s *storagev1.StatusResponse) bool {
		return s.GetFailover().GetObstacle() == "ONE_COPY"
	})
	m.start().awaitGroupReason("")
	same(t, m, s)
}

// The master's folder may only be unmounted.
func TestAnEmptyMasterDoesNotGiveUpWhatItConfirmedAlone(t *testing.T) {
	t.Parallel()
	m, s := pairOf(newNode(t, 0, witnessOnly).start())
	s.start()
	m.start().awaitGroupReason("")
	m.fill(1)
	s.halt()
	m.awaitGroupReason("ONE_COPY")
	m.fill(1)
	m.halt()
	m.cfg.StorePathRootDir = t.TempDir()
	m.start()
	s.start().await("the lost copy", func(s *storagev1.StatusResponse) bool {
		return strings.Contains(s.GetFailover().GetGroupRemedy(), "is now empty")
	})
	if _, err := s.admin().Promote(t.Context(), &storagev1.PromoteRequest{}); !strings.Contains(fmt.Sprint(err), "is now empty") {
		t.Fatalf("promote without force: %v", err)
	}
	if _, err := s.admin().Promote(t.Context(), &storagev1.PromoteRequest{Force: true}); err != nil {
		t.Fatal(err)
	}
	s.awaitGroupReason("")
	same(t, s, m)
}

func TestRefuseWithoutReplicasKeepsAMasterFromGoingOnAlone(t *testing.T) {
	t.Parallel()
	m, s := pairOf(newNode(t, 0, witnessOnly).start(), func(c *Config) { c.HA.RefuseWithoutReplicas = true })
	s.start()
	m.start().awaitGroupReason("")
	s.halt()
	m.await("a master that cannot serve", func(s *storagev1.StatusResponse) bool {
		return s.GetInSyncSlaves() == 0 && !s.GetFailover().GetGroupReady()
	})
	if r, err := m.tryPut([]byte("refused")); errdefs.ReasonOf(err) != "NOT_MASTER" {
		t.Errorf("%v, %v", r, err)
	}
}

func TestAUselessWitnessIsNamed(t *testing.T) {
	t.Parallel()
	witness := newNode(t, 0, witnessOnly, func(c *Config) { c.BrokerClusterName = "other" })
	disk := memfs.New()
	witness.fs = disk
	m, s := pairOf(witness)
	s.start()
	m.start().awaitGroupReason("NO_WITNESS")
	says := func(n *node, reason, remedy string) {
		t.Helper()
		n.await(remedy, func(s *storagev1.StatusResponse) bool {
			f := s.GetFailover()
			return f.GetGroupReason() == reason && strings.Contains(f.GetGroupRemedy(), remedy)
		})
		n.fill(1)
	}
	witness.start()
	says(m, "WRONG_CLUSTER", "it has brokerClusterName other")
	witness.halt()
	witness.cfg.BrokerClusterName, witness.cfg.Rights.KeyFile = m.cfg.BrokerClusterName, rightstest.New(t).KeyFile
	witness.start()
	says(m, "WITNESS_REFUSES_KEY", "rights.keyFile")
	witness.halt()
	witness.cfg.Rights.KeyFile = ""
	witness.start()
	m.awaitGroupReason("")
	disk.SetQuota(disk.Used())
	says(m, "WITNESS_DISK_FULL", "free 64 KiB")
	disk.SetQuota(0)

	second, itsSlave := pairOf(witness)
	itsSlave.start()
	says(second.start(), "WITNESS_TAKEN", "another pair named broker-a")
	m.awaitGroupReason("")
}

func TestAWitnessOnAllInterfacesIsNamedByItsMachine(t *testing.T) {
	a := &app{cfg: &Config{Advertise: ":10911"}, env: &service.Env{Telemetry: new(telemetry.Telemetry)}}
	var err error
	if a.rights, err = authz.Open(authz.Options{Section: defaultConfig().Rights}); err != nil {
		t.Fatal(err)
	}
	defer a.rights.Close()
	host, _ := os.Hostname()
	if got := a.followAccounts().Report().GetAddress(); got != host+":10911" {
		t.Errorf("`rights status` would show %q", got)
	}
}
