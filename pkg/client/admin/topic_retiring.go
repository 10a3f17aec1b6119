package admin

import (
	"context"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// ErrBrokerRetiring refuses a change of a topic that would bring sends back to a broker group that is being retired.
var ErrBrokerRetiring = errdefs.New(errdefs.FailedPrecondition, "BROKER_RETIRING",
	"the broker group is being retired, and takes no more sends").
	WithRemedy("choose another broker group, or first reinstate this one, as `tandemctl retire NAME --undo` does")

// spareRetiring keeps a change of all broker groups from bringing sends back to one that is being retired. It refuses
// such a change of that broker group alone.
func (c *Cluster) spareRetiring(ctx context.Context, steps []*step[*config.Topic], o ChangeOptions) error {
	alone := len(c.Brokers()) == 1
	creates := func(s *step[*config.Topic]) bool { return s.create || s.before == nil && o.Create }
	spared := make([]bool, len(steps))
	var all sync.WaitGroup
	for i, s := range steps {
		after := s.after(madeTopic)
		if after == nil && creates(s) {
			after = madeTopic(s.entry)
		}
		opens := writable(after) && !writable(s.before) && rocketmq.StopsWhenRetired(s.entry.GetName())
		if matters := opens || creates(s) && !alone; matters && s.chosen && s.err == nil {
			all.Go(func() { spared[i] = s.broker.isRetiring(ctx) })
		}
	}
	all.Wait()
	for i, s := range steps {
		switch {
		case !spared[i]:
		case alone:
			return ErrBrokerRetiring.With("broker", s.broker.Name).
				WithMsg("the broker group %s is being retired, and takes no more sends", s.broker.Name)
		case creates(s):
			s.chosen = false
		default:
			s.entry = proto.CloneOf(s.entry)
			s.entry.Perm = new(s.entry.GetPerm() &^ permWrite)
		}
	}
	return nil
}

// isRetiring looks for the mark in a list, which leaves no denial in the audit log. Where the mark cannot be seen,
// config sync itself withholds the write permission.
func (b *Broker) isRetiring(ctx context.Context) (marked bool) {
	if tables, err := b.Config(); err == nil {
		_ = tables.Topics().List(ctx, RetiringTopic, "", func(t *config.Topic) error {
			marked = marked || t.GetName() == RetiringTopic
			return nil
		})
	}
	return marked
}
