package cli

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// layoutProxy is a proxy whose discovery names the broker group "a", and whose admin API gives it another name. Without
// a name and a refusal it lacks that API.
type layoutProxy struct {
	adminv1.UnimplementedClusterServiceServer
	clusterv1.UnimplementedDiscoveryServiceServer

	node, name string
	refusal    error
}

func (p *layoutProxy) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	self := &clusterv1.Proxy{Routes: []*clusterv1.Route{{Name: "a", ConfigSyncs: []string{p.node}}}}
	return &clusterv1.DescribeResponse{Kind: clusterv1.NodeKind_NODE_KIND_PROXY, Proxies: []*clusterv1.Proxy{self}}, nil
}

func (p *layoutProxy) GetLayout(context.Context, *adminv1.GetLayoutRequest) (*adminv1.GetLayoutResponse, error) {
	brokers := []*adminv1.GetLayoutResponse_BrokerGroup{{Name: p.name, ConfigSyncs: []string{p.node}}}
	return &adminv1.GetLayoutResponse{Brokers: brokers}, grpcx.ToStatus(p.refusal)
}

func TestTheAPIRunsInThisProcessUnlessAProxyServesIt(t *testing.T) {
	node := startRightsNode(t).addr
	proxy := func(name string, refusal error) string {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		p, server := &layoutProxy{node: node, name: name, refusal: refusal}, grpc.NewServer()
		clusterv1.RegisterDiscoveryServiceServer(server, p)
		if name != "" || refusal != nil {
			adminv1.RegisterClusterServiceServer(server, p)
		}
		go server.Serve(ln)
		t.Cleanup(server.Stop)
		return ln.Addr().String()
	}
	for name, c := range map[string]struct {
		addresses []string
		want      string
		clustered bool
	}{
		"a proxy":                  {[]string{proxy("remote", nil)}, "remote", true},
		"proxies that agree":       {[]string{proxy("remote", nil), proxy("remote", nil)}, "remote", true},
		"proxies that differ":      {[]string{proxy("remote", nil), proxy("other", nil)}, "a", true},
		"a node":                   {[]string{node}, "a", false},
		"a proxy without the API":  {[]string{proxy("", nil)}, "a", true},
		"a proxy with the API off": {[]string{proxy("", adminapi.ErrOff)}, "a", true},
		"a proxy without accounts": {[]string{proxy("", rights.ErrNotLoaded)}, "a", true},
	} {
		output := newSyncBuffer()
		a := &app{out: output, errOut: output, env: func(string) string { return "" }}
		a.target.addresses, a.timeout = c.addresses, 5*time.Minute
		var got *adminv1.GetLayoutResponse
		var clustered bool
		err := a.withAPI(t.Context(), func(api *adminAPI) (err error) {
			clustered = api.Clustered()
			got, err = adminv1.NewClusterServiceClient(api).GetLayout(t.Context(), &adminv1.GetLayoutRequest{})
			return err
		})
		if err != nil || len(got.GetBrokers()) != 1 || got.GetBrokers()[0].GetName() != c.want || clustered != c.clustered {
			t.Errorf("%s: %v, clustered: %v, %v", name, got, clustered, err)
		}
		a.report(t.Context(), client.ErrUnreachable)
		if strings.Contains(output.String(), "adminAPI") != strings.HasSuffix(name, "API off") {
			t.Errorf("%s: a node out of reach is reported as %s", name, output)
		}
	}
}
