package client

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/client/internal/attempt"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// endInGroup is End. An ending that its group has not carried out goes alone afterwards, and so gets its own error.
func (p *Producer) endInGroup(ctx context.Context, e *Ending) error {
	ctx, cancel := p.c.bounded(ctx)
	defer cancel()
	request := proto.CloneOf(e) // The caller may leave before a shared call is made.
	call, ended := p.endings.Join(ctx, request)
	if ended {
		return nil
	}
	if call == nil {
		return p.endAlone(ctx, e)
	}
	defer call.Answer(nil)
	request.Further = call.Further
	return p.repeat(ctx, func(ctx context.Context, n *nodes.Node) error {
		resp, err := p.c.endTransaction(ctx, n, request)
		call.Answer(resp.GetFurtherEnded())
		wasShared := len(request.GetFurther()) > 0
		request = e                                                                   // Only the first try is shared.
		if wasShared && err != nil && attempt.Judge(err, true) == attempt.NotStored { // A further ending may be the cause.
			_, err = p.c.endTransaction(ctx, n, e)
		}
		return err
	})
}

func (p *Producer) endAlone(ctx context.Context, e *Ending) error {
	return p.repeat(ctx, func(ctx context.Context, n *nodes.Node) error {
		_, err := p.c.endTransaction(ctx, n, e)
		return err
	})
}
