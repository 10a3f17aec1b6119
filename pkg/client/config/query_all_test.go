package config_test

import (
	"fmt"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/client/config"
)

func TestQueryAllKeepsItsOrder(t *testing.T) {
	const groups = 300
	g := configtest.Start(t, 1)
	g.SetEnd("t", 0, groups)
	offsets := dial(t, g, config.Options{}).Offsets()
	var commits []*config.Offset
	var queries []*configsyncv1.QueryRequest
	for i := range int64(groups) {
		commits = append(commits, &config.Offset{Group: fmt.Sprint("g", i), Topic: "t", Offset: i + 1})
		queries = append(queries, &configsyncv1.QueryRequest{Group: fmt.Sprint("g", i), Topic: "t"})
	}
	if _, err := offsets.CommitBatch(t.Context(), commits, false); err != nil {
		t.Fatal(err)
	}
	results, err := offsets.QueryAll(t.Context(), queries)
	if err != nil || len(results) != groups {
		t.Fatalf("there are %d results, and the error %v", len(results), err)
	}
	for i, result := range results {
		if held := result.GetOffsets(); len(held) != 1 || held[0].GetOffset() != commits[i].GetOffset() {
			t.Errorf("result %d is %v", i, result)
		}
	}
}
