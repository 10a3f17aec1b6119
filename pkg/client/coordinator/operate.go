package coordinator

import (
	"context"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// This file is for operators' tools. Package admin makes these calls in all broker groups of a cluster.

// What a Member says about its kind.
const (
	ProtocolGo   = configsyncv1.MemberProtocol_MEMBER_PROTOCOL_GO
	ProtocolGRPC = configsyncv1.MemberProtocol_MEMBER_PROTOCOL_GRPC
)

// ErrNoRetryTopic refuses to resend the dead letters of a group that would never get them.
var ErrNoRetryTopic = errdefs.New(errdefs.FailedPrecondition, "NO_RETRY_TOPIC", "the group reads no retry topic")

// Progress says how far groups have got with a message of a queue.
func (c *Client) Progress(
	ctx context.Context, req *configsyncv1.GetProgressRequest,
) (*configsyncv1.GetProgressResponse, error) {
	return call(ctx, c, service.GetProgress, req)
}

// DeadLetterQueues says where the dead letters of a group are. The name "" means all groups.
func (c *Client) DeadLetterQueues(
	ctx context.Context, group string,
) (*configsyncv1.ListDeadLetterQueuesResponse, error) {
	return call(ctx, c, service.ListDeadLetterQueues, &configsyncv1.ListDeadLetterQueuesRequest{Group: group})
}

// Resend copies dead letters to their group's retry topic, and returns the results of the first of them. It is repeated
// over an outage, so with Again a message can be sent twice.
func (c *Client) Resend(
	ctx context.Context, req *configsyncv1.ResendDeadLettersRequest,
) ([]*configsyncv1.ResendResult, error) {
	resp, err := call(ctx, c, service.ResendDeadLetters, req)
	return resp.GetResults(), err
}
