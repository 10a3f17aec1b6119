package admin

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// errExists is config sync's answer to the creation of an entry that it has.
var errExists = errdefs.New(errdefs.AlreadyExists, "ENTRY_EXISTS", "the entry exists already")

// forOptions returns the table, or for a dry run one that changes nothing.
func (t Table[E]) forOptions(o ChangeOptions) Table[E] {
	if o.DryRun {
		of, made := t.of, t.made
		t.of, t.changed = func(c *config.Client) entries[E] { return dryEntries[E]{of(c), made} }, nil
	}
	return t
}

// dryEntries has the master check changes without making them. It demands a version that no table has, which nodes of
// all releases compare only after they have checked the values.
type dryEntries[E Entry] struct {
	entries[E]

	made func(E) E
}

func impossibleVersion() *config.Version {
	return &config.Version{StateVersion: -1, Timestamp: -1, Counter: -1}
}

// passedChecks reports whether a node has refused nothing but the table's version.
func passedChecks(err error) bool {
	return errors.Is(err, errChanged) && errdefs.As(err).Field == "version"
}

// Create implements entries.
func (d dryEntries[E]) Create(ctx context.Context, e E, _ *config.Version) (E, error) {
	if _, err := d.entries.Create(ctx, e, impossibleVersion()); !passedChecks(err) {
		return nil, err
	}
	switch _, err := d.Get(ctx, e.GetName()); {
	case err == nil:
		return nil, errExists.WithMsg("%s exists already", entryTitle(e))
	case errdefs.ClassOf(err) != errdefs.NotFound:
		return nil, err
	}
	return d.made(e), nil
}

// Update implements entries. The result keeps the present etag, which the real change can demand.
func (d dryEntries[E]) Update(ctx context.Context, e E, fields []string, create bool, c config.Condition) (E, error) {
	c.Version = impossibleVersion()
	if _, err := d.entries.Update(ctx, e, fields, create, c); !passedChecks(err) {
		return nil, err
	}
	switch before, err := d.Get(ctx, e.GetName()); {
	case err == nil:
		return merged(before, e, fields), nil
	case errdefs.ClassOf(err) != errdefs.NotFound:
		return nil, err
	}
	return merged(d.made(e), e, fields), nil
}
