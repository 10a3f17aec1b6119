package adminapi

import (
	"context"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

// WarnNotInTopic is the code of the warning that a matching message has not entered its topic.
const WarnNotInTopic = "NOT_IN_TOPIC"

// ExplainEmptySearch returns the warnings about a search that has found nothing, and the messages that they name.
// A search does not return those itself, because a program may take a match for proof of a delivery or a commit.
func ExplainEmptySearch(ctx context.Context, c *admin.Cluster, s admin.Search) ([]*adminv1.Warning, []admin.Message) {
	all := unknownTopic(ctx, c, "topic", s.Topic)
	ctx, cancel := forWarning(ctx)
	defer cancel()
	withheld := c.FindWithheld(ctx, s)
	for _, m := range withheld {
		all = append(all, warning(WarnNotInTopic, "topic", "the message %.128q matches, but has not entered the topic: %s",
			m.ID(), m.DeliveryWords())...)
	}
	return all, withheld
}
