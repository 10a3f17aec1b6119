package rpc_test

import (
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Zeros for names that are not counted would look like no traffic.
func TestTrafficIsRefusedForNamesThatAreNotCounted(t *testing.T) {
	s := newService(&recorder{})
	for _, req := range []*storagev1.GetTrafficRequest{
		{},
		{Kind: storagev1.TrafficKind_TRAFFIC_KIND_STORED, Group: "g"},
		{Kind: storagev1.TrafficKind_TRAFFIC_KIND_READ, Topic: "T"},
		{Kind: storagev1.TrafficKind_TRAFFIC_KIND_SENT_BACK, Group: "g"},
	} {
		if _, err := s.GetTraffic(t.Context(), req); errdefs.ClassOf(err) != errdefs.InvalidArgument {
			t.Errorf("%v: %v", req, err)
		}
	}
	_, err := s.Get(t.Context(), &storagev1.GetRequest{Topic: "T", Group: strings.Repeat("g", 256)})
	if e := errdefs.As(err); e == nil || e.Field != "group" {
		t.Errorf("a read for a group of 256 bytes: %v", err)
	}
}
