package cli

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/internal/adminapi"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

// clusterService is the service of the proxy at the stage's address.
func (s *stage) clusterService(credentials grpcx.Credentials) adminv1.ClusterServiceClient {
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{Credentials: credentials, Timeout: cluster.Patience})
	s.must(err)
	conn, err := dialer.Dial(s.addr)
	s.must(err)
	s.t.Cleanup(func() { conn.Close() })
	return adminv1.NewClusterServiceClient(adminapi.Conn{ClientConnInterface: conn})
}

func TestTheClusterServiceOfAProxy(t *testing.T) {
	t.Parallel()
	s := twoGroups(t)
	s.step("a retirement streams its progress", aRetirementStreamsItsProgress)
	s.step("a promotion", aPromotionThroughTheProxy)
	s.step("a watch outlasts its proxy", aWatchOutlastsItsProxy)
}

func aRetirementStreamsItsProgress(s *stage) {
	ctx, api := s.t.Context(), s.clusterService(nil)
	s.topic("orders")
	s.fill(1, "orders", 2)
	s.run("offset commit -g billing -t orders --queue 0 --offset 0 --broker broker-b", exitOK)
	stream, err := api.RetireBroker(ctx, &adminv1.RetireBrokerRequest{Broker: "broker-b", Wait: true})
	s.must(err)
	step, err := stream.Recv()
	if !step.GetBegan() || step.GetRemovable() || len(step.GetWaiting()) != 1 {
		s.t.Fatalf("the first step is %v, %v", step, err)
	}
	s.run("offset commit -g billing -t orders --queue 0 --offset 2 --broker broker-b", exitOK)
	for !step.GetRemovable() {
		step, err = stream.Recv()
		s.must(err)
	}
	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		s.t.Errorf("the stream ends with %v", err)
	}
	for _, repeat := range []bool{false, true} {
		back, err := onlyResponse(api.ReinstateBroker(ctx, &adminv1.ReinstateBrokerRequest{Broker: "broker-b"}))
		if !back.GetReinstated() || back.GetUnchanged() != repeat {
			s.t.Errorf("the reinstatement gives %v, %v", back, err)
		}
	}
	s.run("retire broker-b --undo", exitFailed, "is not being retired")
}

func aPromotionThroughTheProxy(s *stage) {
	ctx, api, slave := s.t.Context(), s.clusterService(nil), s.groups[1].Addrs[1]
	s.until("promote --yes "+slave, exitOK, slave+" is the master")
	s.run("status --wait", exitOK)
	again, err := api.Promote(ctx,
		&adminv1.PromoteRequest{Broker: "broker-b", Node: &adminv1.PromoteRequest_Address{Address: slave}})
	if !again.GetResult().GetAlreadyOpen() {
		s.t.Errorf("a repeat gives %v, %v", again, err)
	}
	s.await("a short status with the new master", func() bool {
		resp, err := api.GetClusterStatus(ctx, &adminv1.GetClusterStatusRequest{Broker: "broker-b"})
		s.must(err)
		b := resp.GetStatus().GetBrokers()[0]
		return b.GetMaster() == slave && b.GetStorages()[0].GetReport() == nil
	})
}

func aWatchOutlastsItsProxy(s *stage) {
	node := s.groups[1].Nodes[0]
	out, _, stop := startCtl(s.t, node.ProxyAddr, "status", "-w", "--interval", "100ms")
	defer stop()
	shows := func(text string) {
		from := len(out.String())
		s.await(text, func() bool { return strings.Contains(out.String()[from:], text) })
	}
	shows("all is well")
	faults.Kill(node.Process(cluster.Proxy))
	shows("The proxy " + node.ProxyAddr + " is down")
	_, errOut, wait := beginCtl(s.t.Context(), node.ProxyAddr, "status", "--wait")
	errOut.waitFor(s.t, "waiting until")
	s.must(s.groups[1].Heal())
	shows("all is well")
	if waited, watched := wait(), stop(); waited != exitOK || watched != exitOK {
		s.t.Errorf("--wait ends with %d, and --watch with %d", waited, watched)
	}
}

func TestAStatusNamesOnlyWhatItsCallerMaySee(t *testing.T) {
	t.Parallel()
	s := securedStage(t, programtest.BinDir(t, "broker"))
	g := s.groups[0]
	root := " --key-file " + g.KeyFile()
	for group, topic := range map[string]string{"billing": "orders", "payroll": "salaries"} {
		s.topic(topic)
		s.put(0, &client.Message{Topic: topic, Body: []byte("m")})
		s.kill(0, 1, group, topic)
		s.run("group create "+group+"-idle"+root, exitOK)
		s.run("offset reset --to first --yes -g "+group+"-idle -t "+topic+root, exitOK)
		s.run("topic update --perm r "+topic+root, exitOK)
	}
	s.run("offset reset --to first --yes -g billing-idle -t salaries"+root, exitOK)
	team := &config.Account{Name: "team", Rules: cluster.Grants("Sub Group:billing*", "Sub Topic:orders")}
	s.must(g.AddAccount(t.Context(), team, teamSecret))
	s = s.at(g.Nodes[0].ProxyAddr)
	s.until("status"+root, exitFailed, "sends: orders, salaries", "payroll has 1 dead", "payroll-idle", "lag of 2")

	api := s.clusterService(authz.Account("team", teamSecret))
	var answer string
	s.await("the team's findings", func() bool {
		resp, _ := api.GetClusterStatus(t.Context(), &adminv1.GetClusterStatusRequest{
			View: adminv1.StatusView_STATUS_VIEW_FULL, NodeTimeout: durationpb.New(time.Minute),
		})
		answer = resp.String()
		return hasAll(result{out: answer}, []string{"sends: orders", "billing has 1 dead", "billing-idle"})
	})
	if otherTeam.MatchString(answer) || strings.Contains(answer, "lag of 2") {
		t.Errorf("the team sees too much: %s", answer)
	}
	_, demoting := api.Demote(t.Context(), &adminv1.DemoteRequest{Node: &adminv1.DemoteRequest_NodeId{}})
	_, retiring := onlyResponse(api.RetireBroker(t.Context(), &adminv1.RetireBrokerRequest{Broker: "broker-a"}))
	if errdefs.ReasonOf(demoting) != "ACCESS_DENIED" || errdefs.ReasonOf(retiring) != "ACCESS_DENIED" {
		t.Errorf("a demotion gives %v, and a retirement %v", demoting, retiring)
	}
}
