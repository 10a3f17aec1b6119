package rpc

import (
	"errors"
	"fmt"
	"testing"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestReportsOfProxiesAreBoundedAndExpire(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		d := NewDiscovery(func() *clusterv1.Node { return nil })
		announce := func(host any, stopped bool) error {
			p := &clusterv1.Proxy{Host: fmt.Sprint(host), Listen: ":8081", Stopped: stopped}
			_, err := d.Announce(t.Context(), &clusterv1.AnnounceRequest{Proxy: p})
			return err
		}
		for i := range maxReportBytes / minReportBytes {
			testkit.Must(t, announce(i, false))
		}
		if err := announce("one more", false); !errors.Is(err, errTooManyProxies) {
			t.Errorf("one more: %v", err)
		}
		<-time.After(reportTTL)
		if err := errors.Join(announce(0, true), announce(0, false)); err != nil {
			t.Errorf("a known one: %v", err)
		}
		<-time.After(time.Second)
		resp, _ := d.Describe(t.Context(), nil)
		if all := resp.GetProxies(); len(all) != 1 || !all[0].GetStopped() || all[0].GetAge().AsDuration() != time.Second {
			t.Errorf("%d proxies, want the one that has stopped", len(all))
		}
		if err := announce("one more", false); err != nil {
			t.Errorf("after the others have expired: %v", err)
		}
	})
}
