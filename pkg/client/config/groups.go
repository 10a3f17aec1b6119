package config

import (
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Groups are the table of subscription groups. All methods may be called concurrently.
type Groups struct {
	routes[configsyncv1.SubscriptionGroupServiceClient]
}

// Groups returns the table of subscription groups.
func (c *Client) Groups() *Groups {
	return &Groups{newRoutes(c, configsyncv1.NewSubscriptionGroupServiceClient)}
}

// Create adds a group; ifVersion is the version that the table must have, nil: any.
func (g *Groups) Create(ctx context.Context, group *Group, ifVersion *Version) (*Group, error) {
	resp, err := g.once.CreateSubscriptionGroup(ctx, &configsyncv1.CreateSubscriptionGroupRequest{
		Group: group, IfTableVersion: ifVersion, Creator: configsyncv1.Creator_CREATOR_OPERATOR,
	})
	if isConfirmedByRepeat(err, reasonExists) {
		return g.Get(ctx, group.GetName())
	}
	return resp.GetGroup(), err
}

// CreateForClient adds a group that a client needs. It waits for no slave, so a failover may undo the creation.
func (g *Groups) CreateForClient(ctx context.Context, group *Group) (*Group, error) {
	resp, err := g.once.CreateSubscriptionGroup(ctx,
		&configsyncv1.CreateSubscriptionGroupRequest{Group: group, Creator: configsyncv1.Creator_CREATOR_CLIENT})
	return resp.GetGroup(), err
}

// Update changes the named fields of a group, or those that are set where none is named. allowMissing creates it where there is none.
func (g *Groups) Update(ctx context.Context, group *Group, fields []string, allowMissing bool, c Condition) (*Group, error) {
	req := &configsyncv1.UpdateSubscriptionGroupRequest{Group: group, AllowMissing: allowMissing, IfEtag: c.Etag, IfTableVersion: c.Version}
	if len(fields) > 0 {
		req.UpdateMask = &fieldmaskpb.FieldMask{Paths: fields}
	}
	resp, err := g.once.UpdateSubscriptionGroup(ctx, req)
	return resp.GetGroup(), err
}

// Delete removes a group.
func (g *Groups) Delete(ctx context.Context, name string, c Condition) error {
	req := &configsyncv1.DeleteSubscriptionGroupRequest{Name: name, IfEtag: c.Etag, IfTableVersion: c.Version}
	_, err := g.once.DeleteSubscriptionGroup(ctx, req)
	if isConfirmedByRepeat(err, reasonMissing) {
		return nil
	}
	return err
}

// Get returns a group.
func (g *Groups) Get(ctx context.Context, name string) (*Group, error) {
	resp, err := g.read.GetSubscriptionGroup(ctx, &configsyncv1.GetSubscriptionGroupRequest{Name: name})
	return resp.GetGroup(), err
}

// List calls f with each group whose name begins with prefix and sorts after a given name; as Topics.List.
func (g *Groups) List(ctx context.Context, prefix, after string, f func(*Group) error) error {
	return pages(func(token string) ([]*Group, string, error) {
		resp, err := g.read.ListSubscriptionGroups(ctx,
			&configsyncv1.ListSubscriptionGroupsRequest{Prefix: prefix, StartAfter: after, PageToken: token})
		return namedAfter(after, resp.GetGroups()), resp.GetNextPageToken(), err
	}, f)
}

// namedAfter drops the entries up to a name, which nodes that do not know start_after send too.
func namedAfter[E interface{ GetName() string }](after string, page []E) []E {
	return slices.DeleteFunc(page, func(e E) bool { return e.GetName() <= after })
}

// pages calls f with all that the pages of a list hold.
func pages[E any](page func(token string) ([]E, string, error), f func(E) error) error {
	for token := ""; ; {
		es, next, err := page(token)
		if err != nil {
			return err
		}
		for _, e := range es {
			if err := f(e); err != nil {
				return err
			}
		}
		switch next {
		case "":
			return nil
		case token:
			return errdefs.New(errdefs.Internal, "PAGE_TOKEN_REPEATED", "the list does not come to an end")
		}
		token = next
	}
}

// GroupActivity returns a page of the groups that the master knows, and says when each was last used.
func (c *Client) GroupActivity(
	ctx context.Context, req *configsyncv1.ListGroupActivityRequest,
) (*configsyncv1.ListGroupActivityResponse, error) {
	return newRoutes(c, configsyncv1.NewCoordinatorServiceClient).again.ListGroupActivity(ctx, req)
}
