package adminapi

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// A status travels in a trailer, and gRPC's libraries for most languages refuse trailers of more than 8 KiB.
const (
	detailsHeader, fullDetails = "tandem-error-details", "full"
	usualStatusSize            = 4 << 10
	maxMessageSize             = 1500
	fullStatusSize             = 4 << 20
)

// statusOf returns the gRPC status of a handler's error, or nil. done is what a failed change has achieved, or nil.
func statusOf(ctx context.Context, err error, done proto.Message) error {
	if err == nil {
		return nil
	}
	summary := summarize(ctx, err)
	s, room := status.Convert(grpcx.ToStatus(summary)).Proto(), usualStatusSize
	if slices.Contains(metadata.ValueFromIncomingContext(ctx, detailsHeader), fullDetails) {
		room = fullStatusSize
	}
	s.Message = clipMessage(s.GetMessage())
	if proto.Size(s) > room { // The error repeats a long text, perhaps from the request.
		s.Details = nil
		if e := errdefs.As(summary); e != nil {
			s.Details = status.Convert(grpcx.ToStatus(errdefs.New(e.Class, e.Reason, ""))).Proto().GetDetails()
		}
	}
	for _, detail := range []proto.Message{failureOf(err), done} {
		if detail == nil || !detail.ProtoReflect().IsValid() {
			continue
		}
		if packed, err := anypb.New(detail); err == nil && proto.Size(s)+proto.Size(packed) <= room {
			s.Details = append(s.Details, packed)
		}
	}
	return status.ErrorProto(s)
}

// clipMessage shortens the text of a status, which the trailer has a second time in percent-encoding.
func clipMessage(text string) string {
	size := 0
	for i, b := range []byte(text) {
		if size++; b < ' ' || b > '~' || b == '%' {
			size += 2
		}
		if size > maxMessageSize {
			return strings.ToValidUTF8(text[:i], "") + "..."
		}
	}
	return text
}

// summarize returns the one error that a caller sees first where broker groups have failed.
func summarize(ctx context.Context, err error) error {
	partial, ok := err.(*admin.PartialError) //nolint:errorlint // An error that wraps it is the summary already.
	if !ok {
		return asRepeatable(ctx, err)
	}
	var names []string
	for _, f := range partial.Failed {
		names = append(names, f.Broker)
	}
	failed, done := strings.Join(names, ","), strings.Join(partial.Done, ",")
	err = asRepeatable(ctx, err)
	first, typed := errors.AsType[*errdefs.Error](err)
	switch {
	case done != "":
		return errdefs.Newf(errdefs.ClassOf(err), reasonPartial, "the call has succeeded in %s, but not in %s", done, failed).
			With("failed_brokers", failed).With("done_brokers", done).Wrap(partial.Failed[0].Err).
			WithRemedy("remove the cause, and repeat the call")
	case typed:
		return first.With("failed_brokers", failed)
	}
	return err
}

// asRepeatable gives the class Unavailable to the errors that a failover causes, and keeps their reasons. Tandem's own
// clients tell these errors apart, but every call of this API is safe to repeat, so its callers need only one code.
func asRepeatable(ctx context.Context, err error) error {
	e := errdefs.As(err)
	switch {
	case e == nil:
		return err
	case e.Class == errdefs.Unknown && e.Reason != grpcx.ReasonUnexpected: // A node's answer was lost.
	case e.Class == errdefs.Aborted, e.Reason == errdefs.ReasonNotMaster: // The master has changed meanwhile.
	case e.Reason == "RPC_INTERNAL", e.Class == errdefs.Canceled && ctx.Err() == nil: // A node has broken the call off.
	default:
		return err
	}
	repeatable := e.WithRemedy("repeat the call")
	repeatable.Class = errdefs.Unavailable
	return repeatable
}
