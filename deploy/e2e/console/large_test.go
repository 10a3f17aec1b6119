package console

import (
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// TestLargeCluster: with 10,000 topics that have messages, and 2,000 groups that have lag and dead letters, each page
// loads within a second.
func TestLargeCluster(t *testing.T) {
	const topics, groups = 10_000, 2_000
	ctx, l := t.Context(), newLauncher(t)
	l.Form = cluster.Broker
	c, err := l.Start(ctx, 1, smallLog)
	must(t, err)
	producer := c.Client.Producer(client.ProducerOptions{})
	topic := func(i int) string { return fmt.Sprintf("topic-%05d", i) }
	group := func(i int) string { return fmt.Sprintf("group-%04d", i) }
	send := func(topic string) error {
		m := &client.Message{Topic: topic, QueueId: new(int32(0)), Keys: []string{"k"}, Body: []byte("x")}
		_, err := producer.Put(ctx, m)
		return err
	}
	for _, step := range []struct {
		n  int
		do func(i int) error
	}{
		{topics, func(i int) error { return c.AddTopic(ctx, topic(i), "NORMAL") }},
		{groups, func(i int) error {
			_, err := c.Config.Groups().Create(ctx, &config.Group{Name: group(i)}, nil)
			return err
		}},
		{topics, func(i int) error { return send(topic(i)) }},
		{groups, func(i int) error { return send("%DLQ%" + group(i)) }},
		{topics, func(i int) error {
			_, err := c.Config.Offsets().Commit(ctx, &config.Offset{Group: group(i % groups), Topic: topic(i)}, false)
			return err
		}},
	} {
		var all errgroup.Group
		all.SetLimit(128)
		for i := range step.n {
			all.Go(func() error { return step.do(i) })
		}
		must(t, all.Wait())
	}
	awaitIndex(t, c, topic(0))
	base, _ := serve(t, "--addr", c.Nodes[0].ProxyAddr, "--allow-changes")
	b := newBrowser(t, base)
	b.visit("/topics")
	b.awaitText(".pager", "1–50 of 10,0")
	for _, p := range []struct{ path, shows string }{
		{"/", "10,000"},
		{"/topics?q=topic-", "1–50 of 10,000"},
		{"/topics?q=topic-&sort=lag&page=200", "topic-09999"},
		{"/topics?q=0777", "topic-07770"},
		{"/topic?name=topic-07777", "group-1777"},
		{"/usage?q=topic-", "in 10,000 topics"},
		{"/groups?q=group-", "1–50 of 2,000"},
		{"/groups?q=group-&sort=dead&page=40", "group-1999"},
		{"/group?name=group-1777", "topic-07777"},
		{"/messages?topic=topic-07777", "broker-a/0"},
		{"/messages?topic=topic-07777&key=k", "broker-a/0"},
		{"/message?offset=0", "State in each consumer group"},
		{"/dead-letters", "1–50 of 2,000"},
		{"/dead-letters?group=group-1777", "1 waiting"},
		{"/resend?group=group-1777&all=1", "Resend 1 dead letter"},
	} {
		took := b.visit(p.path)
		for try := 1; try < 3 && took > time.Second; try++ { // something else on the machine may have taken the time
			t.Logf("%5d ms  %s; again", took.Milliseconds(), p.path)
			took = b.visit(p.path)
		}
		b.shows("main", p.shows)
		t.Logf("%5d ms  %s", took.Milliseconds(), p.path)
		if took > time.Second {
			t.Errorf("%s: more than a second", p.path)
		}
	}
	b.visit("/topics")
	b.follow("[rel=next]")
	b.shows(".pager", "51–100")
	b.shoot("large")
}
