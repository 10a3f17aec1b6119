package grpcv2

import (
	"context"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

// counterFor notes a call of a client that identify has found, and returns its counter.
func counterFor(ctx context.Context, id string, who access.Caller) *usage.Counter {
	return connectionOf(ctx).usage.Load().CounterFor(id, who, func() (language, version string) {
		language = header(ctx, "x-mq-language")
		if known := languageOf(ctx, nil); known != v2.Language_LANGUAGE_UNSPECIFIED {
			language = known.String()
		}
		return language, header(ctx, "x-mq-client-version")
	})
}

// countSend counts the confirmed messages of a send, and its failure. There are no entries if nothing was stored.
func countSend(counter *usage.Counter, messages []*v2.Message, entries []*v2.SendResultEntry, err error) {
	var confirmed, bytes int
	for i, e := range entries {
		if e.GetStatus().GetCode() == v2.Code_OK {
			confirmed, bytes = confirmed+1, bytes+len(messages[i].GetBody())
		}
	}
	counter.Sent(confirmed, bytes)
	if err != nil {
		counter.Refused(usage.RefusalOf(err))
	}
}
