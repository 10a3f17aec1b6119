package admin

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

func TestThePairsOfAWitnessAreFound(t *testing.T) {
	now := time.Now()
	pair := func(witness string) diagnosis.Storage {
		return diagnosis.Storage{Addr: "b0:1", Status: &client.NodeStatus{
			BrokerName: "b", Failover: &storagev1.FailoverStatus{Witness: &storagev1.WitnessStatus{Address: witness}},
		}}
	}
	called := func(addr string, last *timestamppb.Timestamp) diagnosis.Storage {
		return diagnosis.Storage{Addr: addr, Status: &client.NodeStatus{
			WitnessedPairs: []*storagev1.WitnessedPair{{BrokerName: "b", LastCall: last}},
		}}
	}
	recently, earlier := timestamppb.New(now.Add(-time.Second)), timestamppb.New(now.Add(-time.Hour))
	for name, tc := range map[string]struct {
		witness, pair diagnosis.Storage
		want          string
	}{
		"both sides say so":            {called("a0:1", recently), pair("a0:1"), "b"},
		"the witness is down":          {diagnosis.Storage{Addr: "a0:1", Err: errors.New("down")}, pair("a0:1"), "b"},
		"the pair uses another name":   {called("a0:1", recently), pair("alias:1"), "b"},
		"the pair has moved":           {called("a0:1", earlier), pair("w:1"), ""},
		"no call since the start":      {called("a0:1", nil), pair("w:1"), ""},
		"another group is the witness": {called("c0:1", recently), pair("c0:1"), ""},
	} {
		got := witnessedAt([]string{"a0:1", "a1:1"}, []diagnosis.Storage{tc.witness, tc.pair}, now)
		if strings.Join(got, ",") != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
