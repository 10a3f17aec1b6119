package rpc_test

import (
	"slices"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

func TestFurtherGroupsOfAReadAreBounded(t *testing.T) {
	s := newService(&recorder{})
	for _, groups := range [][]string{{""}, {"g", strings.Repeat("g", 256)}, slices.Repeat([]string{"g"}, 1025)} {
		_, err := s.Get(t.Context(), &storagev1.GetRequest{Topic: "T", FurtherGroups: groups})
		if e := errdefs.As(err); e == nil || e.Field != "further_groups" {
			t.Errorf("a read for %d further groups: %v", len(groups), err)
		}
	}
}
