package coordinator

import (
	"context"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// DescribeSubscribers is Describe with only the members that get a lite topic.
func (c *Client) DescribeSubscribers(ctx context.Context, group, liteTopic string) (*Description, error) {
	return call(ctx, c, service.DescribeGroup, &configsyncv1.DescribeGroupRequest{Group: group, LiteTopic: liteTopic})
}

// DescribeMember is Describe with only one member, and with the names of that member's lite topics.
func (c *Client) DescribeMember(ctx context.Context, group, clientID string) (*Description, error) {
	return call(ctx, c, service.DescribeGroup, &configsyncv1.DescribeGroupRequest{Group: group, ClientId: clientID})
}
