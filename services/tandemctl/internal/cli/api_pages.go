package cli

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
)

// largestPageSize makes a command that needs a whole list take few calls.
const largestPageSize = 10_000

// listRequest asks for a page of a list in tandem.admin.v1.
type listRequest interface {
	proto.Message
	GetBroker() string
}

// listResponse is a page of a list in tandem.admin.v1.
type listResponse interface {
	proto.Message
	GetNextPageToken() string
	GetMissing() []*adminv1.Failure
}

// mergedPages reads all pages of a list, and returns them as one response, which is nil if a call has failed. If
// chosen broker groups are missing from any page, it returns the response with an *admin.PartialError.
func mergedPages[Q listRequest, R listResponse](
	ctx context.Context, api *adminAPI, list func(context.Context, Q, ...grpc.CallOption) (R, error), req Q,
) (R, error) {
	all, err := allPages(ctx, list, req)
	if err != nil {
		return all, err
	}
	unchosen := func(f *adminv1.Failure) bool { return isUnchosen(f, req.GetBroker()) }
	return all, api.missing(slices.DeleteFunc(addMissing(nil, all.GetMissing()), unchosen))
}

// allPages reads all pages of a list, and returns them as one response, which is nil if a call has failed.
func allPages[Q proto.Message, R listResponse](
	ctx context.Context, list func(context.Context, Q, ...grpc.CallOption) (R, error), req Q,
) (all R, _ error) {
	set := func(field protoreflect.Name, value any) {
		m := req.ProtoReflect()
		m.Set(m.Descriptor().Fields().ByName(field), protoreflect.ValueOf(value))
	}
	set("page_size", int32(largestPageSize))
	for first := true; ; first = false {
		page, err := list(ctx, req)
		switch {
		case err != nil:
			return page, err
		case first:
			all = page
		default:
			proto.Merge(all, page)
		}
		if page.GetNextPageToken() == "" {
			return all, nil
		}
		set("page_token", page.GetNextPageToken())
	}
}

// addMissing adds the broker groups that a page lacks to those that earlier pages lacked.
func addMissing(earlier, page []*adminv1.Failure) []*adminv1.Failure {
	for _, f := range page {
		if !slices.ContainsFunc(earlier, func(e *adminv1.Failure) bool { return e.GetBroker() == f.GetBroker() }) {
			earlier = append(earlier, f)
		}
	}
	return earlier
}

// isUnchosen reports whether a failure concerns a broker group that --broker has left out.
func isUnchosen(f *adminv1.Failure, broker string) bool {
	return broker != "" && f.GetBroker() != broker
}

// warnOfLowLag names the missing broker groups that --broker has left out. They do not make the command fail.
func (a *app) warnOfLowLag(missing []*adminv1.Failure) {
	for _, f := range addMissing(nil, missing) {
		if isUnchosen(f, a.broker) {
			a.advise("The lag may be too low: " + f.GetBroker() + " has not answered. If a consumer group has read " +
				"a topic only in that broker group, its lag in the topic is left out.")
		}
	}
}
