package configtest

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// SetIdle creates a consumer group that has been idle for a time.
func (g *Group) SetIdle(group string, idle time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.groups[group], g.idle[group] = defaultGroup(group), idle
}

// ListGroupActivity implements CoordinatorService. Its pages have two groups at most.
func (n *Node) ListGroupActivity(
	_ context.Context, req *configsyncv1.ListGroupActivityRequest,
) (*configsyncv1.ListGroupActivityResponse, error) {
	return changing(n, func(g *Group) (*configsyncv1.ListGroupActivityResponse, error) {
		resp := &configsyncv1.ListGroupActivityResponse{}
		for _, name := range slices.Sorted(maps.Keys(g.groups)) {
			if name <= req.GetStartAfter() || !strings.HasPrefix(name, req.GetPrefix()) {
				continue
			}
			if resp.More = len(resp.GetGroups()) == 2; !resp.GetMore() {
				resp.Groups = append(resp.Groups, &configsyncv1.ListGroupActivityResponse_Group{
					Name: name, Activity: &configsyncv1.GroupActivity{Idle: durationpb.New(g.idle[name])},
				})
			}
		}
		return resp, nil
	})
}
