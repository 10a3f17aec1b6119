package admin

import (
	"context"
	"errors"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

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

// withNewEtag gives an entry the etag that it would get from the node, if the node's refusal names that.
func withNewEtag[E Entry](e E, refusal error) E {
	if etag, err := strconv.ParseUint(errdefs.As(refusal).Meta["new_etag"], 10, 64); err == nil {
		m := e.ProtoReflect()
		m.Set(m.Descriptor().Fields().ByName("etag"), protoreflect.ValueOfUint64(etag))
	}
	return e
}

// Create implements entries.
func (d dryEntries[E]) Create(ctx context.Context, e E, _ *config.Version) (E, error) {
	_, refusal := d.entries.Create(ctx, e, impossibleVersion())
	if !passedChecks(refusal) {
		return nil, refusal
	}
	switch _, err := d.Get(ctx, e.GetName()); {
	case err == nil:
		return nil, errExists.WithMsg("%s exists already", entryTitle(e))
	case errdefs.ClassOf(err) != errdefs.NotFound:
		return nil, err
	}
	return withNewEtag(d.made(e), refusal), nil
}

// Update implements entries.
func (d dryEntries[E]) Update(ctx context.Context, e E, fields []string, create bool, c config.Condition) (E, error) {
	c.Version = impossibleVersion()
	_, refusal := d.entries.Update(ctx, e, fields, create, c)
	if !passedChecks(refusal) {
		return nil, refusal
	}
	switch before, err := d.Get(ctx, e.GetName()); {
	case err == nil:
		return withNewEtag(merged(before, e, fields), refusal), nil
	case errdefs.ClassOf(err) != errdefs.NotFound:
		return nil, err
	}
	return withNewEtag(merged(d.made(e), e, fields), refusal), nil
}
