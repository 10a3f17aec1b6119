package mqadmin

import (
	"context"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/client/config"
)

// versioned keeps a value that was made from a table, until that table changes. The zero value is empty.
type versioned[V any] struct {
	kept atomic.Pointer[versionedValue[V]]
}

type versionedValue[V any] struct {
	version *config.Version
	value   V
}

// get asks for the table's version, and calls fetch only if that is new. Callers must not change the value.
func (v *versioned[V]) get(
	ctx context.Context, version func(context.Context) (*config.Version, error), fetch func() (V, error),
) (value V, _ error) {
	before, err := version(ctx)
	if err != nil {
		return value, err
	}
	if kept := v.kept.Load(); kept != nil && proto.Equal(kept.version, before) {
		return kept.value, nil
	}
	if value, err = fetch(); err != nil {
		return value, err
	}
	// During a change of the master, the value may have come from a node with another version.
	if after, err := version(ctx); err == nil && proto.Equal(before, after) {
		v.kept.Store(&versionedValue[V]{before, value})
	}
	return value, nil
}
