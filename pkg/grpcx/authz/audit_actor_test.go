package authz_test

import (
	"net/netip"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestOnlyANodeNamesAnotherCaller(t *testing.T) {
	const from = "10.0.0.7:4000"
	proxy := open(t, authz.Enforce)
	proxy.Install(proxy.Cluster.Document(proxy.Account("alice")))
	ctx := authz.OnBehalfOf(t.Context(), proxy.caller("alice"), netip.MustParseAddrPort(from))
	for _, mode := range []string{authz.Off, authz.Protected, authz.Audit, authz.Enforce} {
		p := open(t, mode).serve()
		flush := func(as grpcx.Credentials) map[string]any {
			_, err := storagev1.NewStorageAdminServiceClient(p.dial(false, as)).FlushNow(ctx, &storagev1.FlushNowRequest{})
			testkit.Must(t, err)
			return p.lines()[len(p.lines())-1]
		}
		if l := flush(p.Credentials()); l["account"] != "alice" || l["address"] != from || l["via"] == nil {
			t.Errorf("%s, from a node: %v", mode, l)
		}
		if l := flush(authz.Root(p.Cluster.Keys)); l["account"] != rights.RootName || l["address"] == from || l["via"] != nil {
			t.Errorf("%s, from an operator: %v", mode, l)
		}
	}
}
