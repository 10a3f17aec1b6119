package mqadmin

import (
	"context"
	"errors"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/config"
)

func TestAValueIsKeptUntilItsTableChanges(t *testing.T) {
	var kept versioned[int]
	var counter int64
	fetches, errDown := 0, errors.New("config sync is down")
	for _, step := range []struct {
		name                string
		before, during      int64 // These are the changes of the table before the call, and during its fetch.
		versionErr, listErr error
		want                int
	}{
		{name: "the first call", want: 1},
		{name: "no change", want: 1},
		{name: "a change", before: 1, want: 2},
		{name: "a change during the fetch", before: 1, during: 1, want: 3},
		{name: "the earlier version again", before: -1, want: 4},
		{name: "no version", versionErr: errDown},
		{name: "a fetch that fails", before: 1, listErr: errDown, want: 5},
		{name: "after the failure", want: 6},
		{name: "no further change", want: 6},
	} {
		counter += step.before
		version := func(context.Context) (*config.Version, error) {
			return &config.Version{Counter: counter}, step.versionErr
		}
		got, err := kept.get(t.Context(), version, func() (int, error) {
			fetches, counter = fetches+1, counter+step.during
			return fetches, step.listErr
		})
		if fails := step.versionErr != nil || step.listErr != nil; got != step.want || errors.Is(err, errDown) != fails {
			t.Errorf("%s: the value of fetch %d, want %d; error: %v", step.name, got, step.want, err)
		}
	}
}
