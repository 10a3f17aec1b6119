package classic

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// checkForbidden refuses a pull of a topic that the group may not read. As in RocketMQ, that holds only for a pull
// without a subscription of its own, which is that of a push consumer.
func checkForbidden(group *config.Group, p *pull) error {
	if _, forbidden := slices.BinarySearch(group.GetForbiddenTopics(), p.topic); !forbidden || p.subscription != nil {
		return nil
	}
	return Refuse(NoPermission, "the group %[1]s is forbidden to read the topic %[2]s; "+
		"see `tandemctl group get %[1]s`, and `tandemctl group update %[1]s --forbidden-topics`", p.group, p.topic)
}

// forbiddenSince refuses a pull that was forbidden while it waited. Where the tables do not answer, the pull goes on.
func (s *Server) forbiddenSince(p *pull) error {
	if p.isPermitted() {
		return nil
	}
	if p.borrowed {
		return errMustWait
	}
	ctx := s.boundedPull()
	if p.broker.RefusesReads(ctx) {
		return route.ErrClosed.With("broker", p.broker.Name)
	}
	if p.group == toolsGroup || p.subscription != nil {
		return nil
	}
	group, _ := s.core.GroupAt(ctx, p.broker.Broker, p.group)
	return checkForbidden(group, p)
}

// groupForbidden is RocketMQ's GroupForbidden.
type groupForbidden struct {
	Group    string `json:"group"`
	Topic    string `json:"topic"`
	Readable bool   `json:"readable"`
}

// forbid says whether a group may read a topic, after it has changed that if the request has the field readable.
func (s *Server) forbid(ctx context.Context, r *Request) (Answer, error) {
	state, wish := groupForbidden{r.Group("group"), r.TopicToRead("topic"), true}, r.Fields["readable"]
	if wish != "" && wish != "true" && wish != "false" {
		r.Fail(errdefs.Invalid("readable", "%.64q is neither true nor false", wish))
	}
	_, err := r.each(func(b *Broker) error {
		before, err := b.Tables().Groups().Get(ctx, state.Group)
		topics := slices.Clone(before.GetForbiddenTopics())
		if wish == "" {
			state.Readable = state.Readable && !slices.Contains(topics, state.Topic)
			return unlessMissing(err)
		}
		if err = r.createdIfMissing(err, rights.Group(state.Group)); err != nil {
			return err
		}
		topics = slices.DeleteFunc(topics, func(topic string) bool { return topic == state.Topic })
		if state.Readable = wish == "true"; !state.Readable {
			topics = append(topics, state.Topic)
		}
		_, err = b.Tables().Groups().Update(ctx, &config.Group{Name: state.Group, ForbiddenTopics: topics},
			[]string{"forbidden_topics"}, true, config.Condition{Etag: before.GetEtag()})
		return err
	})
	if err != nil {
		return Answer{}, err
	}
	body, err := json.Marshal(state)
	return Answer{Body: body}, err
}
