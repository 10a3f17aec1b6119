package sim

import (
	"errors"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

func TestCopiesOfTablesAreComparedByTheirSums(t *testing.T) {
	node := func(offsetsSum uint64) diagnosis.ConfigSync {
		return diagnosis.ConfigSync{Status: &configsyncv1.StatusResponse{Kinds: []*configsyncv1.KindStatus{
			{Kind: configsyncv1.Kind_KIND_TOPICS, Version: &configsyncv1.TableVersion{Sum: 1}},
			{Kind: configsyncv1.Kind_KIND_CONSUMER_OFFSETS, Version: &configsyncv1.TableVersion{Sum: offsetsSum}},
		}}}
	}
	for name, tc := range map[string]struct {
		last diagnosis.ConfigSync
		want []judge.Check
	}{
		"equal":     {node(2), nil},
		"different": {node(3), []judge.Check{judge.TablesDiffer}},
		"silent":    {diagnosis.ConfigSync{Err: errors.New("no answer")}, []judge.Check{judge.CallFails}},
	} {
		var got []judge.Check
		for _, f := range compareTables(admin.BrokerStatus{ConfigSyncs: []diagnosis.ConfigSync{node(2), node(2), tc.last}}) {
			got = append(got, f.Check)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: the findings are %v, want %v", name, got, tc.want)
		}
	}
}
