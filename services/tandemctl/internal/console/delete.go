package console

import (
	"context"
	"fmt"
	"strings"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

func deleteAction() *action {
	return &action{
		Path: "/topic/delete", Title: "Delete a topic", tab: "/topics", permit: Delete, command: "topic delete",
		fields: []field{{Name: "name", Label: "Topic"}}, plan: planDeletion,
	}
}

// deleteTopic calls the admin API, so that the console has the same checks and warnings as every other caller.
func deleteTopic(
	ctx context.Context, c *admin.Cluster, req *adminv1.DeleteTopicRequest,
) (*adminv1.DeleteTopicResponse, error) {
	api, stop, err := adminapi.InProcess(c)
	if err != nil {
		return nil, err
	}
	defer stop()
	return adminapi.Achieved(adminv1.NewTopicServiceClient(api).DeleteTopic(ctx, req))
}

func planDeletion(ctx context.Context, c *admin.Cluster, f form) (*plan, error) {
	name := f.get("name")
	if err := f.needed("name"); err != nil {
		return nil, err
	}
	found, err := c.TopicTable().Get(ctx, name)
	if err != nil && errdefs.ClassOf(err) != errdefs.NotFound { // A topic without settings can still have messages.
		return nil, err
	}
	etag := admin.EtagOf(found) // The yes does not hold for a topic that is changed meanwhile.
	preview, err := deleteTopic(ctx, c, &adminv1.DeleteTopicRequest{Name: name, IfEtag: etag, ValidateOnly: true})
	if errdefs.ClassOf(err) == errdefs.NotFound {
		return nil, errdefs.Invalid("name", "%.64q does not exist", name).WithRemedy("check the name")
	} else if err != nil {
		return nil, err // also where only some broker groups fail: the warnings would leave their messages out
	}
	p := &plan{
		Question: fmt.Sprintf("Delete the topic %s?", name), Button: "Delete", Notices: warningNotices(preview.GetWarnings()),
		About: "Its messages, delayed messages, open transactions, retries and consumer offsets are deleted with it. " +
			"This cannot be undone.",
		Table: table{Rows: [][]string{{"Broker groups", strings.Join(preview.GetBrokers(), ", ")}}},
	}
	if size, err := c.TopicSize(ctx, name); err == nil {
		p.Table.Rows = append(p.Table.Rows, []string{"Stored messages", count(size.Messages)})
	}
	p.do = func(ctx context.Context) (*report, error) {
		done, err := deleteTopic(ctx, c, &adminv1.DeleteTopicRequest{Name: name, IfEtag: etag})
		if len(done.GetBrokers()) == 0 {
			return nil, err
		}
		return &report{
			Text:  fmt.Sprintf("The topic %s is deleted.", name),
			Table: table{Rows: [][]string{{"Broker groups", strings.Join(done.GetBrokers(), ", ")}}},
			Links: []tab{{"Show the topics", "/topics"}},
		}, err
	}
	return p, nil
}
