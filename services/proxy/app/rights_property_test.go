package app

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

const accountsTried = 16

// With these names, %RETRY%a_b and %RETRY%a_b_c each have two meanings.
var (
	someTopics = []string{"b", "c", "b_c"}
	someGroups = []string{"a", "a_b"}
	// A marker is the body, the key and the tag of a message. It names the topic that the message was sent to.
	marker = regexp.MustCompile(`sent-to-([a-z_]+)-\d+-`)
)

// ruleSet is the test's own reading of rules, by resource.
type ruleSet map[string]*config.Rule

// rule returns the most specific rule on a resource that has one of the actions, or nil.
func (rs ruleSet) rule(resource string, actions ...string) *config.Rule {
	candidates := []string{resource}
	for n := len(resource); n > strings.Index(resource, ":"); n-- {
		candidates = append(candidates, resource[:n]+"*")
	}
	for _, c := range candidates {
		if slices.ContainsFunc(rs[c].GetActions(), func(a string) bool { return slices.Contains(actions, a) }) {
			return rs[c]
		}
	}
	return nil
}

func (rs ruleSet) allows(resource string, actions ...string) bool {
	return slices.ContainsFunc(actions, func(action string) bool {
		r := rs.rule(resource, action)
		return r != nil && !r.GetDeny()
	})
}

// forbids says what RIGHTS.md promises about a message of a topic that lies in another one, or waits for that.
func (rs ruleSet) forbids(topic, in string) bool {
	if r := rs.rule("Topic:"+topic, "Sub", "Get"); r.GetDeny() && r.GetResource() != "Topic:*" &&
		slices.Contains(r.GetActions(), "Sub") {
		return true
	}
	group, retry := strings.CutPrefix(in, "%RETRY%")
	switch {
	case rs.allows("Topic:"+topic, "Sub", "Get"):
		return false
	case retry: // of a classic group, unless it can be that of a sharing one
		return strings.HasSuffix(group, "_"+topic) || rs["Group:"+group] == nil || !rs.allows("Group:"+group, "Sub")
	}
	return !strings.HasPrefix(in, "%DLQ%") || !rs.allows("Topic:"+in, "Sub", "Get")
}

// grants reports whether the rules surely allow a message.
func (rs ruleSet) grants(m *specimen) bool {
	if m.stored == m.topic {
		return rs.allows("Topic:"+m.topic, "Sub")
	}
	for resource, r := range rs {
		_, stem, _ := strings.Cut(strings.TrimSuffix(resource, "*"), ":")
		if r.GetDeny() && strings.Contains(m.topic+" "+m.in+" "+m.through, stem) {
			return false
		}
	}
	return rs.allows("Topic:any", "Sub") && rs.allows("Group:any", "Sub")
}

func randomRules(random *rand.Rand, own string) ruleSet {
	rs := ruleSet{}
	add := func(resource string, deny bool, actions ...string) {
		rs[resource] = &config.Rule{Resource: resource, Actions: actions, Deny: deny}
	}
	actions := func() []string { return [][]string{{"Sub"}, {"Get"}, {"Sub", "Get"}}[random.IntN(3)] }
	for _, all := range []string{"Topic:*", "Group:*"} {
		if random.IntN(4) > 0 {
			add(all, false, actions()...)
		}
	}
	for _, resource := range []string{"Topic:b", "Topic:c", "Topic:b_c", "Topic:b*"} {
		if random.IntN(3) == 0 {
			add(resource, random.IntN(3) > 0, actions()...)
		}
	}
	for _, resource := range []string{
		"Group:a", "Group:a_b", "Group:a*", "Topic:%DLQ%a", "Topic:%DLQ%*", "Topic:%RETRY%a*",
	} {
		if random.IntN(4) == 0 {
			deny := random.IntN(4) == 0
			if deny || !strings.Contains(resource, "%RETRY%") { // rights on retries are granted on their group
				add(resource, deny, actions()...)
			}
		}
	}
	add("Group:"+own, false, "Sub")
	return rs
}

// specimen is the last copy of a message.
type specimen struct {
	*client.StoredMessage
	marker, topic string
	// stored is the topic of its queue, in the one that it is in or waits for, and through one that it has been in.
	stored, in, through string
}

// world has messages of each topic at each place where one can lie.
type world struct {
	*rig
	admin     *classicClient
	co        *coordinator.Client
	specimens []*specimen
}

func (w *world) addTopic(name string) {
	_, err := w.broker.Config.Topics().Create(w.ctx(), &config.Topic{
		Name: name, ReadQueues: 1, WriteQueues: 1, Attributes: map[string]string{"message.type": "MIXED"},
	}, nil)
	w.must(err)
}

// store waits until the storage knows the topic of a message.
func (w *world) store(m *client.Message) (r *client.Result) {
	var err error
	w.must(w.broker.Await(w.ctx(), "the topic at the storage", func() bool {
		r, err = w.broker.Client.Producer(client.ProducerOptions{}).Put(w.t.Context(), m)
		return errdefs.ClassOf(err) != errdefs.NotFound
	}))
	w.must(err)
	return r
}

func marked(topic string) *client.Message {
	text := fmt.Sprintf("sent-to-%s-%d-", topic, serial.Add(1))
	return &client.Message{Topic: topic, Body: []byte(text), Tag: text, Keys: []string{text}}
}

// put stores a message whose last copy will be in a topic.
func (w *world) put(m *client.Message, in string) *client.Result {
	w.specimens = append(w.specimens, &specimen{marker: m.GetTag(), topic: m.GetTopic(), in: in})
	return w.store(m)
}

// kill makes a dead letter of a message, as a sharing member.
func (w *world) kill(group, topic, tag string) {
	b, err := w.co.Receive(w.ctx(), coordinator.Request{
		Group: group, Topic: topic, Tags: tag, Start: coordinator.StartEarliest, Wait: long, Invisible: time.Hour,
	})
	w.must(err)
	b.Confirm(w.ctx(), 1)
	w.must(w.co.DeadLetter(w.ctx(), group, topic, b.Messages[0].Handle))
}

// fill has the product make the copies, so that they have its properties.
func (w *world) fill(topic string) {
	w.put(marked(topic), topic)
	w.put(client.WithDeliveryTime(marked(topic), time.Now().Add(time.Hour)), topic)
	w.put(client.AsHalf(marked(topic), "producers"), topic)
	for _, group := range someGroups {
		for _, level := range []string{"1", "2", "-1"} { // a retry, one that waits, a dead letter
			m, in := marked(topic), "%RETRY%"+group
			m.Properties = map[string]string{"RETRY_TOPIC": "misleading"}
			if level == "-1" {
				in = "%DLQ%" + group
			}
			offset := fmt.Sprint(w.put(m, in).GetOffset())
			w.admin.eventually(36, fields{"group": group, "offset": offset, "delayLevel": level}, "", succeeds)
		}
	}
	once, twice := marked(topic), marked(topic)
	w.put(once, "%DLQ%a")
	w.kill("a", topic, once.GetTag())
	w.put(twice, "%DLQ%z")
	w.specimens[len(w.specimens)-1].through = "%DLQ%a"
	w.kill("a", topic, twice.GetTag())
	w.kill("z", "%DLQ%a", twice.GetTag())
}

// locate finds the last copy of each specimen, and describes those that are not where they were sent.
func (w *world) locate() (missing []string) {
	reader := w.broker.Client.Reader()
	queues, err := reader.Queues(w.ctx(), "")
	w.must(err)
	for _, q := range queues {
		resp, err := reader.Get(w.ctx(), &client.GetRequest{Topic: q.GetTopic(), QueueId: q.GetQueueId(), MaxMessages: 1024})
		if err != nil {
			w.t.Logf("read the topic %s: %v", q.GetTopic(), err)
		}
		for _, m := range resp.GetMessages() {
			for _, s := range w.specimens {
				if s.marker == string(m.GetMessage().GetBody()) && m.GetOffset() >= s.GetOffset() {
					s.StoredMessage, s.stored = m, q.GetTopic()
				}
			}
		}
	}
	for _, s := range w.specimens {
		if s.stored != s.in && (s.GetMessage().GetProperties()["REAL_TOPIC"] != s.in ||
			s.stored == "SCHEDULE_TOPIC_XXXX" && s.GetMessage().GetQueueId() == 0) {
			missing = append(missing, fmt.Sprintf("%s is in %q, not in %q", s.marker, s.stored, s.in))
		}
	}
	return missing
}

// ways returns each way to ask for one message as an account, which is in the group own. Each yields its answer.
func (w *world) ways(user *rig, own string) map[string]func(*specimen) any {
	c, ctx := user.classic(), w.t.Context()
	conn, err := grpcx.Dial(w.broker.Addrs[0], grpcx.ClientOptions{
		Credentials: authz.Account(user.account.key, user.account.secret),
	})
	w.must(err)
	w.t.Cleanup(func() { conn.Close() })
	storage := storagev1.NewMessageServiceClient(conn)
	w.must(w.broker.Await(ctx, "the rules at the storage", func() bool {
		_, err := storage.SearchOffset(ctx, &storagev1.SearchOffsetRequest{Topic: "%DLQ%" + own})
		class := errdefs.ClassOf(grpcx.FromStatus(err))
		return class != errdefs.Unauthenticated && class != errdefs.PermissionDenied
	}))
	classic := func(code int32, f fields) any { return string(c.begin(code, f, "")().body) }
	pull := func(group string) func(*specimen) any {
		return func(m *specimen) any {
			return classic(11, with(pullFields(int(m.GetQueueOffset()), 0), "topic", m.stored, "consumerGroup", group,
				"maxMsgNums", "1", "sysFlag", "0"))
		}
	}
	read := func(m *specimen) *client.GetRequest {
		return &client.GetRequest{
			Topic: m.stored, QueueId: m.GetMessage().GetQueueId(), QueueOffset: m.GetQueueOffset(), MaxMessages: 1,
		}
	}
	return map[string]func(*specimen) any{
		"pull": pull(own), "a tool's pull": pull("TOOLS_CONSUMER"),
		"queryMessage": func(m *specimen) any {
			return classic(12, fields{"topic": m.in, "key": m.marker, "maxNum": "32"})
		},
		"viewMessageById": func(m *specimen) any { return classic(33, fields{"offset": fmt.Sprint(m.GetOffset())}) },
		"send back": func(m *specimen) any { // the copy is the caller's own
			f := fields{"group": own, "offset": fmt.Sprint(m.GetOffset()), "delayLevel": "2"}
			return map[bool]string{true: m.marker}[succeeds(c.begin(36, f, "")())]
		},
		"Get": func(m *specimen) any { return either(storage.Get(ctx, read(m))) },
		"GetMany": func(m *specimen) any {
			return either(storage.GetMany(ctx, &storagev1.GetManyRequest{Reads: []*client.GetRequest{read(m)}}))
		},
		"GetStream": func(m *specimen) any {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			s, err := storage.GetStream(ctx, &storagev1.GetStreamRequest{
				Topic: m.stored, QueueId: m.GetMessage().GetQueueId(), QueueOffset: m.GetQueueOffset(), MaxMessages: 1,
			})
			w.must(err)
			return either(s.Recv())
		},
		"GetByOffset": func(m *specimen) any {
			return either(storage.GetByOffset(ctx, &storagev1.GetByOffsetRequest{Offset: m.GetOffset()}))
		},
		"GetByKey": func(m *specimen) any {
			return either(storage.GetByKey(ctx, &storagev1.GetByKeyRequest{Topic: m.stored, Key: m.marker}))
		},
		"GetHeads": func(m *specimen) any {
			at := &client.Position{Topic: m.stored, QueueId: m.GetMessage().GetQueueId(), QueueOffset: m.GetQueueOffset()}
			return either(storage.GetHeads(ctx, &storagev1.GetHeadsRequest{Positions: []*client.Position{at}}))
		},
	}
}

func either(resp any, err error) string { return fmt.Sprint(resp, err) }

// receiveAll asks for each topic by RocketMQ's gRPC. The retry topics of the group have copies of all topics, as if
// classic groups with such names had failed on them.
func (w *world) receiveAll(user *rig, own string, rules ruleSet) (returned int) {
	for _, topic := range someTopics {
		for _, origin := range someTopics {
			m := marked(origin)
			m.Topic, m.Properties = "%RETRY%"+own+"_"+topic, map[string]string{"RETRY_TOPIC": origin}
			w.store(m)
		}
	}
	for _, topic := range slices.Concat(someTopics, []string{"%DLQ%a", "%DLQ%a_b", "%DLQ%z", "%RETRY%a", "%RETRY%a_b"}) {
		wanted, wait := !strings.HasPrefix(topic, "%") && rules.allows("Topic:"+topic, "Sub"), time.Millisecond
		if wanted {
			wait = long
		}
		got, err := user.receive(&request{
			Group: &v2.Resource{Name: own}, MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: topic}},
			BatchSize: 32, LongPollingTimeout: durationpb.New(wait),
		})
		w.must(err)
		if wanted && len(got.messages) == 0 {
			w.t.Errorf("ReceiveMessage withholds %s (%v) with %v", topic, got.GetStatus(), rules)
		}
		for _, m := range got.messages {
			returned++
			if rules.forbids(marker.FindStringSubmatch(string(m.GetBody()))[1], topic) {
				w.t.Errorf("ReceiveMessage of %s returns %s with %v", topic, m.GetBody(), rules)
			}
		}
	}
	return returned
}

func newWorld(t *testing.T) *world {
	group, err := startSecured(scratch, t.TempDir(), cluster.Services, "messageDelayLevel=1s 2h", "transactionTimeOut=1h",
		"enableLmq=true")
	if group != nil {
		t.Cleanup(func() { group.Close() })
	}
	w := &world{rig: newRigAt(t, func() (*cluster.Cluster, error) { return group, err }, "", func(c *Config) {
		c.Rights.Mode, c.Rights.KeyFile = authz.Enforce, group.KeyFile()
	})}
	w.co, err = coordinator.Dial(coordinator.Options{
		Storage: group.ClientOptions(group.Addrs...), Config: group.ConfigOptions(group.SyncAddrs...),
	})
	w.must(err)
	t.Cleanup(func() { w.co.Close() })
	for _, topic := range someTopics {
		w.addTopic(topic)
		for i := range accountsTried {
			w.addTopic(fmt.Sprintf("%%RETRY%%own%d_%s", i, topic))
		}
	}
	w.admin = w.may("Super").classic()
	for _, topic := range someTopics {
		w.fill(topic)
	}
	var missing []string
	if err := group.Await(w.ctx(), "all copies", func() bool { missing = w.locate(); return missing == nil }); err != nil {
		t.Fatal(err, missing)
	}
	w.admin.eventually(12, fields{"topic": "b", "key": w.specimens[0].marker, "maxNum": "1"}, "", succeeds)
	return w
}

// checkLightQueue puts a message into a light queue too, where the denial of its topic must hold.
func (w *world) checkLightQueue() {
	const light = "%LMQ%x"
	m := marked("b")
	m.Properties = map[string]string{"INNER_MULTI_DISPATCH": light}
	_, err := w.broker.Client.Producer(client.ProducerOptions{}).Put(w.ctx(), m)
	w.must(err)
	for _, denied := range []string{"Topic:c", "Topic:b"} {
		user := w.may("Sub Topic:*", "Sub Group:*")
		user.change(&config.RightsChange{Change: &configsyncv1.RightsChange_Grant{Grant: &configsyncv1.Rules{
			Rules: []*config.Rule{{Resource: denied, Actions: []string{"Sub"}, Deny: true}},
		}}})
		want := map[string]string{"Topic:c": m.GetTag(), "Topic:b": "access is denied"}[denied]
		get := w.ways(user, "light")["Get"]
		w.must(w.broker.Await(w.ctx(), "the answer "+want, func() bool {
			return strings.Contains(fmt.Sprint(get(&specimen{stored: light})), want)
		}))
	}
}

func TestNoRequestReturnsAMessageOfADeniedTopic(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	w, random := newWorld(t), rand.New(rand.NewPCG(33, 2))
	w.checkLightQueue()
	served := map[string]bool{} // to a Super account
	for way, ask := range w.ways(w.admin.rig, "own") {
		for _, m := range w.specimens {
			served[way+m.marker] = strings.Contains(fmt.Sprint(ask(m)), m.marker)
		}
	}
	returned, withheld := map[string]int{}, map[string]int{}
	for i := range accountsTried {
		own := fmt.Sprint("own", i)
		user, rules := w.may(), randomRules(random, own)
		user.change(&config.RightsChange{Change: &configsyncv1.RightsChange_PutRules{
			PutRules: &configsyncv1.Rules{Rules: slices.Collect(maps.Values(rules))},
		}})
		for way, ask := range w.ways(user, own) {
			for _, m := range w.specimens {
				if !served[way+m.marker] {
					continue
				}
				answer := fmt.Sprint(ask(m))
				got, forbidden, granted := strings.Contains(answer, m.marker), rules.forbids(m.topic, m.in), rules.grants(m)
				if got && forbidden || !got && granted {
					t.Fatalf("%s of %s in %s (for %s) with %v: %.300q", way, m.marker, m.stored, m.in, rules, answer)
				}
				if m.stored != m.topic && granted {
					returned[way]++
				} else if m.stored != m.topic && forbidden {
					withheld[way]++
				}
			}
		}
		returned["ReceiveMessage"] += w.receiveAll(user, own, rules)
	}
	t.Logf("of messages that wait or are copies: returned %v, withheld %v", returned, withheld)
	if ways := len(w.ways(w.admin.rig, "own")); len(withheld) != ways || len(returned) != ways+1 {
		t.Error("a way has not met both cases")
	}
}
