package app

import (
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// TestReleasedSites opens the folders of three nodes and of their standby, which serves since a planned switch. The
// nodes were stopped first, so only the standby has the last messages and the last offset. All have new addresses.
func TestReleasedSites(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	release.Each(t, 6, func(t *testing.T, from release.Release) {
		r := unpackReleased(t, from)
		r.dir = filepath.Join(r.dir, "sites")
		r.keyFile = filepath.Join(r.dir, "cluster.key")
		addrs := freeNodes(t, 4)
		nodes, standby := addrs[:3], addrs[3]
		stored := release.Stored[storagev1.StatusResponse](t, from, "broker", "sites-node")

		// The standby starts last, so the nodes know only from their folders that they must not serve.
		for i, folder := range []string{"n0", "n1", "n2", "standby"} {
			r.start(r.dir, "-node", addrs[i], "-set", "storePathRootDir="+folder,
				"-set", "nodes="+strings.Join(nodes, ","), "-set", "standby="+standby,
				"-set", "storage.mappedFileSizeCommitLog=0", "-set", "storage.maxMessageSize=2KiB")
			r.hasSite(addrs[i], stored[i])
		}
		for _, addr := range addrs {
			r.hasMessagesOfBothSites(addr)
		}
		r.awaitMaster(standby)
		r.hasTables("sites-")

		back := admin.RoleRequest{Address: nodes[0]}
		// If the promotion is slow, as on a busy machine, another node of that site is elected in its place.
		_, err := r.cluster.ChangeSite(t.Context(), back, storagev1.SiteAction_SITE_ACTION_SWITCH)
		if errdefs.ReasonOf(err) != "SITE_WITHOUT_MASTER" {
			testkit.Must(t, err)
		}
		r.awaitMaster(nodes...)
		r.hasMessagesOfBothSites(r.addr)
		r.hasTables("sites-")
		r.hasAccounts(len(addrs) * parts)
	})
}

func (r *released) dial(addr string) *grpc.ClientConn {
	root := authz.Root(need(authz.ReadKeys(r.keyFile))(r.t))
	return closing(r.t, need(grpcx.Dial(addr, grpcx.ClientOptions{Credentials: root}))(r.t))
}

func (r *released) awaitStatus(addr, what string, ok func(*storagev1.StatusResponse) bool) *storagev1.StatusResponse {
	service := storagev1.NewStorageAdminServiceClient(r.dial(addr))
	var status *storagev1.StatusResponse
	testkit.Eventually(r.t, what+" at "+addr, func() bool {
		var err error
		status, err = service.Status(r.t.Context(), &storagev1.StatusRequest{})
		return err == nil && ok(status)
	})
	return status
}

// awaitMaster waits until one of the nodes accepts writes, and directs the further checks to that master.
func (r *released) awaitMaster(addrs ...string) {
	services := map[string]storagev1.StorageAdminServiceClient{}
	for _, addr := range addrs {
		services[addr] = storagev1.NewStorageAdminServiceClient(r.dial(addr))
	}
	testkit.Eventually(r.t, "a writable master among "+strings.Join(addrs, ", "), func() bool {
		for addr, service := range services {
			if status, err := service.Status(r.t.Context(), &storagev1.StatusRequest{}); err == nil && status.GetOpen() {
				r.addr = addr
				return true
			}
		}
		return false
	})
	r.open(r.addr)
}

// hasSite compares what a node knows of its log and its site. A master may have begun a further epoch.
func (r *released) hasSite(addr string, want *storagev1.StatusResponse) {
	status := r.awaitStatus(addr, "a site", func(s *storagev1.StatusResponse) bool { return s.GetSite() != nil })
	site, epochs := status.GetSite(), status.GetEpochs()
	have := &storagev1.StatusResponse{
		NodeId: status.GetNodeId(), LogId: status.GetLogId(), Epochs: epochs[:min(len(epochs), len(want.GetEpochs()))],
		Site: &storagev1.SiteStatus{
			Standby: site.GetStandby(), Generation: site.GetGeneration(),
			Passive: site.GetPassive(), Fenced: site.GetFenced(),
		},
	}
	release.Same(r.t, "status", []*storagev1.StatusResponse{have}, []*storagev1.StatusResponse{want})
}

func (r *released) hasMessagesOfBothSites(addr string) {
	t, service := r.t, storagev1.NewMessageServiceClient(r.dial(addr))
	want := release.Stored[storagev1.StoredMessage](t, r.from, "broker", "sites-message")
	var have []*storagev1.StoredMessage
	testkit.Eventually(t, "all messages at "+addr, func() bool {
		got, err := service.Get(t.Context(), &storagev1.GetRequest{Topic: "orders", QueueOffset: int64(len(have))})
		have = append(have, got.GetMessages()...)
		return err == nil && len(have) >= len(want)
	})
	release.Same(t, "messages at "+addr, have, want)
}
