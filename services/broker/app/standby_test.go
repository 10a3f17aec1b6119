package app

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

func TestOneFileServesTheNodesAndTheStandby(t *testing.T) {
	const file = "nodes: [mq-0, mq-1]\nwitness: w\nstandby: [dr-0]\n"
	both := []string{
		"storage.ha.peers=[mq-0:10911 mq-1:10911]", "storage.ha.standby=[dr-0:10911]", "configsync.standby=[dr-0:10921]",
	}
	load(t, "b.yaml", file).has(t, append(both, "storage.brokerId=1", "storage.ha.failover=true",
		"proxy.storages=[broker-a/mq-0:10911 broker-a/mq-1:10911]")...)
	alone := []string{"proxy.storages=[broker-a/dr-0:10911]", "proxy.configsyncs=[broker-a/dr-0:10921]"}
	remote := load(t, "b.yaml", file, "node=dr-0")
	remote.has(t, append(both, "storage.brokerId=1000", "configsync.brokerId=1000", "storage.brokerRole=SLAVE",
		"storage.ha.failover=false", "storage.ha.masterRole=ASYNC_MASTER")...)
	remote.has(t, alone...)
	load(t, "b.yaml", file, "node=dr-0", "drill=true", "proxy.storages=broker-a/mq-0:10911,b/mq-5:10911",
		"proxy.classic.advertise=balancer:8081", "proxy.classic.listen=b/:8091").
		has(t, append(alone, "configsync.drill=true", "proxy.classic.advertise=[]", "proxy.classic.listen=[]")...)
	load(t, "b.yaml", file, "drill=true").refuses(t, "drill", "only for the machine")
	for sets, says := range map[string]string{
		"standby=dr-0":                 "needs the group's nodes",
		"standby=mq-0 nodes=mq-0,mq-1": "not among nodes",
		"standby=dr-0,dr-1 nodes=mq-1": "has one standby",
	} {
		load(t, "", "", strings.Fields(sets)...).refuses(t, "standby", says)
	}
}

func TestAFormerMasterReturnsAsASlaveWithItsID(t *testing.T) {
	const file = "nodes: [dr-0, mq-0]\n"
	load(t, "b.yaml", file, "node=mq-0", "storage.brokerId=0").has(t, "storage.brokerId=0", "storage.brokerRole=SLAVE")
	load(t, "b.yaml", file, "node=dr-0", "storage.brokerRole=SLAVE").refuses(t, "storage.brokerId", "0 is the master's")
}

// site is a broker that is a site by itself.
type site struct {
	*child
	address, dir string
	args         []string
}

func (s *site) restart(more ...string) {
	s.child = start(s.t, s.dir, append(more, s.args...)...)
}

func (s *site) offsets() configsyncv1.OffsetServiceClient {
	at, _ := parseNode("", s.address)
	return configsyncv1.NewOffsetServiceClient(servicetest.Dial(s.t, at.address(toConfigSync)))
}

// commit moves the consumer group g to an offset.
func (s *site) commit(offset int64) {
	s.t.Helper()
	service, req := s.offsets(), &configsyncv1.CommitRequest{
		Offset: &configsyncv1.ConsumerOffset{Group: "g", Topic: "orders", Offset: offset}, Durable: true,
	}
	testkit.Eventually(s.t, "a commit", func() bool { _, err := service.Commit(s.t.Context(), req); return err == nil })
}

func (s *site) hasOffset(want int64) {
	s.t.Helper()
	service := s.offsets()
	testkit.Eventually(s.t, "the offset", func() bool {
		resp, _ := service.Query(s.t.Context(), &configsyncv1.QueryRequest{Group: "g", Topic: "orders"})
		return len(resp.GetOffsets()) == 1 && resp.GetOffsets()[0].GetOffset() == want
	})
}

func (s *site) await(what string, ok func(*storagev1.StatusResponse) bool) {
	s.t.Helper()
	service := storagev1.NewStorageAdminServiceClient(servicetest.Dial(s.t, s.address))
	testkit.Eventually(s.t, what, func() bool {
		st, err := service.Status(s.t.Context(), &storagev1.StatusRequest{})
		return err == nil && ok(st)
	})
}

func (s *site) insist(bodies ...string) {
	s.t.Helper()
	for _, body := range bodies {
		testkit.Eventually(s.t, "a send", func() bool { return s.send(body) == v2.Code_OK })
	}
}

// takeOver makes the site serve, by an operator who knows the storage at an address.
func (s *site) takeOver(known string, force bool) {
	s.t.Helper()
	s.await("the storage", func(*storagev1.StatusResponse) bool { return true })
	ctx, cancel := context.WithTimeout(s.t.Context(), testkit.Patience)
	defer cancel()
	c, err := admin.Open(ctx, []string{known}, admin.Options{Timeout: testkit.Patience, Patience: testkit.Patience})
	testkit.Must(s.t, err)
	defer c.Close()
	if r := (admin.RoleRequest{Address: s.address}); force {
		_, err = c.Promote(ctx, r, true)
	} else {
		_, err = c.ChangeSite(ctx, r, storagev1.SiteAction_SITE_ACTION_SWITCH)
	}
	testkit.Must(s.t, err)
}

// refusesCommands checks that tandemctl neither sends nor changes anything through a site in half a drill.
func (s *site) refusesCommands() {
	s.t.Helper()
	ctl := filepath.Join(programtest.BinDir(s.t, "tandemctl"), "tandemctl")
	s.await("the config sync node", func(st *storagev1.StatusResponse) bool {
		return st.GetConfigSync().GetAddress() != ""
	})
	at, _ := parseNode("", s.address)
	for _, addr := range []string{s.address, at.address(toConfigSync), s.endpoint} {
		for _, line := range []string{"put --topic orders test", "topic create test"} {
			out, err := exec.CommandContext(s.t.Context(), ctl, strings.Fields(line+" --addr "+addr)...).CombinedOutput()
			if err == nil || !strings.Contains(string(out), "runs a drill") {
				s.t.Errorf("%s at %s is not refused for the drill: %v\n%s", line, addr, err, out)
			}
		}
	}
}

func TestTheStatusFailsForAStandbyThatListsItself(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	entries := freeNodes(t, 2)
	var standby *site
	for i, entry := range entries {
		file := write(t, "broker.yaml", "nodes: ["+strings.Join(entries[:i+1], ", ")+"]\n")
		standby = &site{&child{t: t}, entry, t.TempDir(), []string{"-config", file, "-node", entry}}
		standby.restart()
	}
	standby.await("the refusal", func(st *storagev1.StatusResponse) bool { return st.GetReason() == "NOT_LISTED" })
	ctl := filepath.Join(programtest.BinDir(t, "tandemctl"), "tandemctl")
	out, err := exec.CommandContext(t.Context(), ctl, "status", "--addr", standby.address).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "NOT_LISTED") {
		t.Errorf("the status: %v\n%s", err, out)
	}
}

func TestOffsetsFollowTheServingSite(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	entries := freeNodes(t, 2)
	file := write(t, "broker.yaml", "nodes: ["+entries[0]+"]\nstandby: ["+entries[1]+"]\n"+
		"proxy: {autoCreateTopicEnable: true}\nstorage: {defaultTopicQueueNums: 1}\n")
	var sites []*site
	for _, entry := range entries {
		s := &site{&child{t: t}, entry, t.TempDir(), []string{"-config", file, "-node", entry}}
		s.restart()
		sites = append(sites, s)
		s.ready()
	}
	home, remote := sites[0], sites[1]
	home.insist("1")
	home.commit(1)
	remote.takeOver(home.address, false)
	remote.hasOffset(1)
	home.insist("2") // The proxy passes it on to the other site.
	remote.commit(2)
	home.takeOver(remote.address, false)
	home.hasOffset(2)
	remote.await("the link", func(st *storagev1.StatusResponse) bool { return !st.GetSite().GetFenced() })

	remote.kill()
	home.insist("old 3", "old 4")
	home.commit(4)
	home.kill()
	remote.restart()
	remote.takeOver(remote.address, true)
	remote.ready()
	remote.insist("new 3", "new 4", "new 5")
	home.restart()
	home.await("the fence", func(st *storagev1.StatusResponse) bool { return st.GetReason() == "FENCED" })
	home.hasOffset(4)
	home.takeOver(home.address, false)
	home.hasOffset(2)

	remote.kill()
	remote.restart("-set", "configsync.drill=true")
	remote.await("the link", func(st *storagev1.StatusResponse) bool {
		return st.GetUpstream().GetState() == storagev1.LinkState_LINK_STATE_IN_SYNC
	})
	testkit.Eventually(t, "the refusal of half a drill", func() bool {
		return strings.Contains(remote.log.String(), "the node runs no drill")
	})
	remote.refusesCommands()

	remote.kill()
	remote.restart("-set", "drill=true")
	remote.takeOver(remote.address, true)
	remote.ready()
	remote.insist("test")
	remote.commit(6)
	home.ready()
	home.insist("live")
	home.hasOffset(2)
}
