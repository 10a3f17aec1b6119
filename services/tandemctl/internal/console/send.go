package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/units"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

func sendAction() *action {
	return &action{
		Path: "/send", Title: "Send a test message", tab: "/messages", permit: Send, command: "put", plan: planSend,
		needs: (*admin.BrokerStatus).CheckMaster,
		fields: []field{
			{Name: "topic", Label: "Topic", remote: []string{"message.topic"}},
			{Name: "body", Label: "Body", Lines: 5, remote: []string{"message.body"}},
			{Name: "tag", Label: "Tag", remote: []string{"message.tag"}},
			{Name: "keys", Label: "Message keys", Hint: "Separate keys with spaces.", remote: []string{"message.keys"}},
			{
				Name: "properties", Label: "Properties", Lines: 2, Hint: "Write one `name=value` on each line.",
				remote: []string{"message.properties"},
			},
			{Name: "delay", Label: "Delay", Hint: "Leave it empty to deliver at once, or write a time such as `30s` or `2d`."},
			{Name: operation.FieldPriority, Label: "Priority", Hint: "For a topic of the type PRIORITY: a number from `0` on."},
			{Name: operation.FieldLiteTopic, Label: "Lite topic", Hint: "For a topic of the type LITE: the lite topic's name."},
			{Name: "broker", Label: "Broker group", Hint: "Leave it empty to have one chosen that takes this message."},
		},
	}
}

// messageOf returns the message of a form, and its delay.
func messageOf(f form) (m *client.Message, delay time.Duration, err error) {
	if err := f.needed("topic", "body"); err != nil {
		return nil, 0, err
	}
	m = &client.Message{
		Topic: f.get("topic"), Body: []byte(f.get("body")), Tag: f.get("tag"), Keys: strings.Fields(f.get("keys")),
		Properties: map[string]string{},
	}
	if len(m.GetBody()) > bodyBytes {
		return nil, 0, errdefs.Invalid("body", "has more than %s", human.Size(bodyBytes)).
			WithRemedy("shorten it, or send it with `tandemctl put`")
	}
	for line := range strings.Lines(f.get("properties")) {
		name, value, _ := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		switch {
		case strings.TrimSpace(line) == "":
		case name == "" || value == "":
			return nil, 0, errdefs.Invalid("properties", "have the line %.64q", strings.TrimSpace(line)).
				WithRemedy("write `name=value`, with both a name and a value")
		case m.GetProperties()[name] != "":
			return nil, 0, errdefs.Invalid("properties", "have %.64q twice", name).WithRemedy("remove one of the lines")
		default:
			m.Properties[name] = value
		}
	}
	m.Properties[rocketmq.PropertyTestMessage] = "console"
	if text := f.get("delay"); text != "" {
		if delay, err = units.ParseDuration(text); err != nil || delay < time.Millisecond {
			return nil, 0, errdefs.Invalid("delay", "cannot be %.64q", text).
				WithRemedy("write a time with its unit, such as `30s`, `5m` or `2d`, or leave it empty")
		}
	}
	return m, delay, nil
}

// destinationOf returns the topic in a broker group that takes sends to it. A misspelt topic is refused here, as the
// send could create it.
func destinationOf(ctx context.Context, c *admin.Cluster, topic, broker string) (to admin.In[*config.Topic], _ error) {
	found, err := c.TopicTable().Get(ctx, topic)
	if len(found) == 0 {
		if class := errdefs.ClassOf(err); class == errdefs.NotFound || class == errdefs.InvalidArgument {
			err = errdefs.Invalid("topic", "%.64q does not exist", topic).WithRemedy("check the name, or create the topic")
		}
		return to, err
	}
	var open []string
	for _, t := range found {
		if t.Value.GetPerm()&operation.PermWrite == 0 {
			continue
		}
		if broker == "" || broker == t.Broker {
			return t, nil
		}
		open = append(open, t.Broker)
	}
	if len(open) == 0 {
		return to, errdefs.Invalid("topic", "%.64q takes no sends", topic).WithRemedy("change its permissions first")
	}
	return to, errdefs.Invalid("broker", "%.64q takes no sends to this topic", broker).
		WithRemedy("leave it empty, or write %s", strings.Join(open, " or "))
}

// placeLiteTopic checks the kind of a message, and returns its broker group. The message of a lite topic gets the
// broker group and the queue that the proxies use. For other messages the result is the chosen broker group.
func placeLiteTopic(
	ctx context.Context, c *admin.Cluster, m *client.Message, kind operation.Kind, chosen string,
) (string, error) {
	if err := kind.Check(); err != nil || kind.LiteTopic == "" {
		return chosen, err
	}
	place, err := operation.FindLitePlace(ctx, c, m.GetTopic(), kind.LiteTopic)
	if place == nil {
		return chosen, err
	}
	isKnown := slices.ContainsFunc(c.Brokers(), func(b *admin.Broker) bool { return b.Name == place.Broker })
	if !isKnown || chosen != "" && chosen != place.Broker {
		return "", place.Refuse(kind.LiteTopic)
	}
	m.QueueId = &place.Queue
	return place.Broker, nil
}

func planSend(ctx context.Context, c *admin.Cluster, f form) (*plan, error) {
	m, delay, err := messageOf(f)
	if err != nil {
		return nil, err
	}
	kind := operation.Kind{Priority: f.get(operation.FieldPriority), LiteTopic: f.get(operation.FieldLiteTopic)}
	broker, err := placeLiteTopic(ctx, c, m, kind, f.get("broker"))
	if err != nil {
		return nil, err
	}
	to, err := destinationOf(ctx, c, m.GetTopic(), broker)
	if err != nil {
		return nil, err
	}
	if delay > 0 && kind != (operation.Kind{}) {
		return nil, errdefs.Invalid("delay", "does not go with a priority or a lite topic").WithRemedy("leave it empty")
	}
	if err := kind.Fits(m.GetTopic(), to.Value); err != nil {
		return nil, err
	}
	p := &plan{
		Question: fmt.Sprintf("Send this message to %s on %s?", m.GetTopic(), to.Broker), Button: "Send",
		About:   "Every consumer group of the topic gets it like any other message. This cannot be undone.",
		Notices: sendNotices(m, to.Value),
	}
	for _, name := range []string{"body", "tag", "keys", "delay", operation.FieldPriority, operation.FieldLiteTopic} {
		if one := f.field(name); one.Value != "" {
			p.Table.Rows = append(p.Table.Rows, []string{one.Label, one.Value})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.GetProperties())) {
		p.Table.Rows = append(p.Table.Rows, []string{"Property", name + "=" + m.GetProperties()[name]})
	}
	if err := kind.Apply(m, to.Value); err != nil {
		return nil, err
	}
	if delay > 0 {
		m = client.WithDelay(m, delay)
	}
	p.do = func(ctx context.Context) (*report, error) { return send(ctx, c, to.Broker, m) }
	return p, nil
}

// sendNotices says where a topic treats the message otherwise than its sender may expect.
func sendNotices(m *client.Message, t *config.Topic) (all []notice) {
	window := rocketmq.DedupWindow(t.GetName(), t.GetAttributes()[rocketmq.AttributeDedupWindow])
	if window == 0 && m.GetProperties()[rocketmq.PropertyDedupKey] != "" {
		all = append(all, notice{Tone: toneWarn, Reason: "The topic has no deduplication window, so `" +
			rocketmq.PropertyDedupKey + "` has no effect."})
	}
	if config.Ordered(t) && rocketmq.TopicType(t.GetAttributes()) != rocketmq.TypeLite {
		all = append(all, notice{Tone: toneWarn, Reason: "The topic is ordered. This message goes to any of its " +
			"queues, and later messages of that queue can wait for it."})
	}
	return all
}

func send(ctx context.Context, c *admin.Cluster, broker string, m *client.Message) (*report, error) {
	b, err := c.Broker(broker)
	if err != nil {
		return nil, err
	}
	storages, err := b.Storage()
	if err != nil {
		return nil, err
	}
	r, err := storages.Producer(client.ProducerOptions{}).Put(ctx, m)
	if r == nil { // The page explains the status of a result.
		return nil, err
	}
	status := client.StatusName(r.GetStatus())
	if !client.Stored(r.GetStatus()) {
		return nil, errdefs.Newf(errdefs.FailedPrecondition, status, "%s has refused the message: %s", broker,
			cmp.Or(r.GetReason(), status)).WithRemedy("correct the message, or look for a problem on the page Overview")
	}
	place := fmt.Sprintf("%s/%d, offset %s", broker, r.GetQueueId(), count(r.GetQueueOffset()))
	if r.GetQueueOffset() < 0 {
		place = broker + ", where it waits for its time"
	}
	done := &report{
		Text:  "The message is sent.",
		Table: table{Rows: [][]string{{"Message id", r.GetMessageId()}, {"Stored in", place}, {"Status", status}}},
		Links: []tab{{"Show the message", href("/message", "broker", broker, "offset", fmt.Sprint(r.GetOffset()))}},
	}
	switch {
	case r.GetStatus() != client.StatusOK:
		done.Text = "The message is stored, but not confirmed."
		done.Notices = []notice{{
			Reason: "It can be lost in a failover: " + cmp.Or(r.GetReason(), status), Tone: toneWarn,
			Remedy: "look for a problem on the page Overview",
		}}
	case r.GetRepeat():
		done.Text = "The message is a duplicate, and was not stored again."
	}
	return done, nil
}
