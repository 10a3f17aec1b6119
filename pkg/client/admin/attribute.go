package admin

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// errChanged is config sync's answer to an etag that the entry does not have.
var errChanged = errdefs.New(errdefs.FailedPrecondition, "PRECONDITION_FAILED", "the entry was changed").
	WithRemedy("read it again")

// attributeTries bounds the tries of a change of one attribute that other changes overtake.
const attributeTries = 8

// updateAttribute makes a step with ChangeOptions.OnlyAttribute. A node can only replace all attributes, so the others
// are read first, and written back only while the entry is still the one that was read.
func updateAttribute[E Entry](ctx context.Context, table entries[E], s *step[E], o ChangeOptions) (after E, err error) {
	for range attributeTries {
		switch s.before, err = table.Get(ctx, s.entry.GetName()); {
		case errdefs.ClassOf(err) == errdefs.NotFound && o.Create && o.Etag == 0:
			after, err = table.Create(ctx, s.entry, nil)
		case err != nil:
			return nil, err
		case o.Etag != 0 && o.Etag != s.before.GetEtag():
			return nil, errChanged.With("have", s.before.GetEtag()).With("want", o.Etag)
		default:
			read := config.Condition{Etag: s.before.GetEtag()}
			after, err = table.Update(ctx, overAttributes(s.before, s.entry, o), s.fields, false, read)
		}
		if !errors.Is(err, errChanged) && errdefs.ClassOf(err) != errdefs.AlreadyExists {
			break
		}
	}
	return after, err
}

// overAttributes returns e with the attributes of base that ChangeOptions.OnlyAttribute leaves alone.
func overAttributes[E Entry](base, e E, o ChangeOptions) E {
	if o.OnlyAttribute == "" {
		return e
	}
	out := proto.CloneOf(e)
	field := out.ProtoReflect().Descriptor().Fields().ByName("attributes")
	out.ProtoReflect().Clear(field)
	attributes := out.ProtoReflect().Mutable(field).Map()
	for name, value := range base.ProtoReflect().Get(field).Map().Range {
		attributes.Set(name, value)
	}
	for name := range strings.SplitSeq(o.OnlyAttribute, ",") {
		only := protoreflect.ValueOfString(name).MapKey()
		attributes.Clear(only)
		if given := e.ProtoReflect().Get(field).Map(); given.Has(only) {
			attributes.Set(only, given.Get(only))
		}
	}
	return out
}
