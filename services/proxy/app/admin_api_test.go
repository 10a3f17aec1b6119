package app

import (
	"testing"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
)

func TestTheAdminAPIIsOnAtLoopback(t *testing.T) {
	r := newRig(t, "")
	got, err := adminv1.NewClusterServiceClient(r.conn).GetLayout(r.ctx(), &adminv1.GetLayoutRequest{})
	if all := got.GetBrokers(); err != nil || len(all) != 1 || len(all[0].GetStorages()) != 2 {
		t.Fatal(got, err)
	}
	r.awaitMetric(`rpc_server_call_duration_seconds_count.*tandem.admin.v1.ClusterService/GetLayout`, 1)
}
