package peers

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

func TestOnlyOneOfTwoTwinsGivesUpItsName(t *testing.T) {
	report := func(listen string, started int64, network string) *clusterv1.Proxy {
		return &clusterv1.Proxy{
			Listen: listen, StartedAt: timestamppb.New(time.Unix(started, 0)),
			Classic: &clusterv1.ClassicAccess{Networks: []string{network}},
		}
	}
	const all, one, other = "[::]:8081", "10.0.0.1/24", "10.0.0.2/24"
	for name, c := range map[string]struct {
		twin, own *clusterv1.Proxy
		want      string
	}{
		"the later one":        {report(all, 1, other), report(all, 2, one), "10.0.0.1"},
		"the earlier one":      {report(all, 2, other), report(all, 1, one), ""},
		"its own report":       {report(all, 1, other), report(all, 1, one), ""},
		"on loopback":          {report("127.0.0.1:8081", 1, other), report("127.0.0.1:8081", 2, one), "10.0.0.1"},
		"at a given address":   {report("10.0.0.1:8081", 1, other), report("10.0.0.1:8081", 2, one), ""},
		"with equal addresses": {report(all, 1, one), report(all, 2, one), ""},
	} {
		if got := addressApartFrom(c.twin, c.own); got != c.want {
			t.Errorf("%s: the address is %q, want %q", name, got, c.want)
		}
	}
}
