package peers

import (
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

// rowsPerPart keeps a part of an answer far below the largest message.
const rowsPerPart = 1000

// serveUsage answers a config sync node's questions about this proxy's clients, until the stream fails or ctx ends. The
// next round opens a failed stream again, and the polls log a node that is away.
func (a *Announcer) serveUsage(ctx context.Context, r *registry) {
	defer r.servesUsage.Store(false)
	conn, err := r.cluster.ConfigSyncConn(r.addr)
	if err != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := clusterv1.NewUsageRelayServiceClient(conn).ServeUsage(ctx)
	if err != nil {
		return
	}
	self := &clusterv1.ProxyRun{Listen: a.Listen, StartedAt: timestamppb.New(a.StartedAt)}
	_ = stream.Send(&clusterv1.ServeUsageRequest{Proxy: self}) // Recv fails too.
	for asked, err := stream.Recv(); err == nil; asked, err = stream.Recv() {
		send := func(part *clusterv1.UsageReport) {
			_ = stream.Send(&clusterv1.ServeUsageRequest{Question: asked.GetQuestion(), Report: part}) // Recv fails too.
		}
		report := a.ReportUsage(asked.GetQuery())
		for accounts := range slices.Chunk(report.GetAccounts(), rowsPerPart) {
			send(&clusterv1.UsageReport{Accounts: accounts})
		}
		for clients := range slices.Chunk(report.GetClients(), rowsPerPart) {
			send(&clusterv1.UsageReport{Clients: clients})
		}
		send(nil)
	}
}
