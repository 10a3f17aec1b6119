package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// tableCopy is the topics and consumer groups of one broker group, by name.
type tableCopy struct {
	topics map[string]*config.Topic
	groups map[string]*config.Group
}

func readTables(ctx context.Context, c *config.Client) (tableCopy, error) {
	t := tableCopy{map[string]*config.Topic{}, map[string]*config.Group{}}
	err := c.Topics().List(ctx, "", "", func(e *config.Topic) error {
		t.topics[e.GetName()] = e
		return nil
	})
	if err != nil {
		return t, err
	}
	return t, c.Groups().List(ctx, "", "", func(e *config.Group) error {
		t.groups[e.GetName()] = e
		return nil
	})
}

// tableFinding is a finding about tables. Its Reason lacks the names, since each caller may see different ones.
type tableFinding struct {
	Problem

	names    []string
	resource func(name string) rights.Resource // It is nil if the finding is about no names.
}

// comparedTables is what was found in the tables that had these sums.
type comparedTables struct {
	sums  string
	found []tableFinding
}

// comparison keeps the last comparison of the tables for each value of Options.Broker.
type comparison struct {
	mu   sync.Mutex
	last map[string]comparedTables
}

func (c *comparison) get(broker string) comparedTables {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last[broker]
}

func (c *comparison) set(broker string, t comparedTables) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil {
		c.last = map[string]comparedTables{}
	}
	c.last[broker] = t
}

// examineTables adds what the tables of the broker groups with a leader refuse, and how they differ. The tables are
// read only when their sums have changed; while that takes long, the last comparison is shown.
func (c *Cluster) examineTables(ctx context.Context, s *Status, brokers []*Broker) {
	var led []*Broker
	var sums, own strings.Builder
	topics := map[string]int64{} // how many each broker group has
	for i, b := range brokers {
		if leader := s.Brokers[i].leader(); leader != nil {
			own.Reset()
			for _, k := range leader.Status.GetKinds() {
				if k.GetKind() == configsyncv1.Kind_KIND_TOPICS || k.GetKind() == configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS {
					fmt.Fprint(&own, k.GetVersion().GetSum(), " ")
				}
				if k.GetKind() == configsyncv1.Kind_KIND_TOPICS {
					topics[b.Name] = k.GetVersion().GetEntries()
				}
			}
			led = append(led, b)
			sums.WriteString(b.Name + " " + own.String())
		}
	}
	if len(led) == 0 {
		return
	}
	if last := c.compared.get(c.o.Broker); last.sums != sums.String() {
		names, first := clusterNames(s), last.sums == ""
		_, err := await(ctx, &c.probes, "tables "+c.o.Broker, c.statusPatience(), func(ctx context.Context) (bool, error) {
			copies, err := each(ctx, led, withConfig(readTables))
			if err == nil {
				found := slices.Concat(closedToSends(copies, names, topics), differences(copies, names))
				c.compared.set(c.o.Broker, comparedTables{sums.String(), found})
			}
			return true, err
		})
		if err != nil && len(led) > 1 && (first || !errors.Is(err, context.DeadlineExceeded)) {
			s.Problems = append(s.Problems, Problem{
				Code:   "TABLES_NOT_COMPARED",
				Reason: "the tables of the broker groups are not compared yet: " + err.Error(), Remedy: "ask again", Notice: true,
			})
		}
	}
	s.Problems = append(s.Problems, visibleFindings(c.caller, c.compared.get(c.o.Broker).found)...)
}

// clusterNames are the names of the broker groups and their clusters, for each of which RocketMQ keeps a topic.
func clusterNames(s *Status) (names []string) {
	for _, b := range s.Brokers {
		for _, n := range b.ConfigSyncs {
			cluster := n.Status.GetCluster()
			names = appendNew(names, b.Name, n.Status.GetBrokerName(), cluster, cluster+"_REPLY_TOPIC")
		}
	}
	return names
}

// ofApplications reports whether applications choose to send to a topic. The others belong to one broker group, or
// are made there when they are needed.
func ofApplications(topic string, ownNames []string) bool {
	return !rocketmq.IsInternalTopic(topic) && topic != rocketmq.TopicAutoCreate && topic != RetiringTopic &&
		topic != "BenchmarkTest" && topic != "RMQ_SYS_TRACE_TOPIC" && !slices.Contains(ownNames, topic) &&
		topic != rocketmq.TopicWiped && !ofConsumerGroup(topic)
}

// closedToSends finds the broker groups that take no send to any topic, unless they are being retired. counts has the
// number of topics in each broker group: an account that sees only some of them cannot judge all.
func closedToSends(copies []In[tableCopy], ownNames []string, counts map[string]int64) (found []tableFinding) {
	for _, t := range copies {
		var closed []string
		open := int64(len(t.Value.topics)) < counts[t.Broker]
		for name, topic := range t.Value.topics {
			switch {
			case !ofApplications(name, ownNames):
			case topic.Perm != nil && topic.GetPerm()&permWrite == 0:
				closed = append(closed, name)
			default:
				open = true
			}
		}
		slices.Sort(closed)
		p := tableFinding{Problem: Problem{Code: "BROKER_GROUP_READ_ONLY", Broker: t.Broker, kind: closedGroup}}
		mark := t.Value.topics[rocketmq.TopicWiped]
		switch retiring := t.Value.topics[RetiringTopic] != nil; {
		case mark.GetSysFlag() != 0: // the proxies save there the bits that brokerPermission lacks, shifted by one
			p.Reason, p.Notice = "routes lead no producer to the broker group, because of brokerPermission", retiring
			if mark.GetSysFlag()<<1&permRead != 0 {
				p.Code, p.kind = "BROKER_GROUP_NOT_READABLE", ownCause
				p.Reason, p.Notice = "brokerPermission keeps consumers from the broker group", false
			}
			p.Remedy = "`mqadmin updateBrokerConfig -b ADDRESS -k brokerPermission -v 6` takes that back"
		case config.Wipes(mark):
			p.Reason, p.Notice = "routes lead no producer to the broker group, after wipeWritePerm", retiring
			p.Remedy = "`mqadmin addWritePerm -b " + t.Broker + "` takes that back"
		case !open && !retiring && len(closed) > 0:
			p.Reason, p.names, p.resource = "no topic of the broker group permits sends", closed, rights.Topic
			p.Remedy = "Permit sends with `tandemctl topic update TOPIC --perm rw`."
		default:
			continue
		}
		found = append(found, p)
	}
	return found
}

// differences compares the tables of broker groups. Entries that contradict each other are faults. An entry that only
// some groups have, and other numbers of queues, are valid in RocketMQ and only noted.
func differences(copies []In[tableCopy], ownNames []string) (found []tableFinding) {
	var active []In[tableCopy]
	for _, t := range copies {
		if t.Value.topics[RetiringTopic] == nil {
			active = append(active, t)
			continue
		}
		found = append(found, tableFinding{Problem: Problem{
			Code: "BROKER_GROUP_RETIRING", Broker: t.Broker, Reason: "the broker group is being retired", Notice: true,
			Remedy: "`tandemctl retire " + t.Broker + "` shows what still waits there",
		}})
	}
	topics := func(t tableCopy) map[string]*config.Topic { return t.topics }
	groups := func(t tableCopy) map[string]*config.Group { return t.groups }
	own := func(name string) bool { return !ofApplications(name, ownNames) }
	never := func(string) bool { return false }
	add := func(resource func(string) rights.Resource, names []string, p Problem) {
		if len(names) > 0 {
			found = append(found, tableFinding{p, names, resource})
		}
	}
	add(rights.Topic, unlike(copies, topics, own, sameType), Problem{
		Code: "TOPIC_TYPES_DIFFER", Reason: "topics have different types in the broker groups",
		Remedy: "`tandemctl topic get TOPIC` shows them; `tandemctl topic update` sets all alike",
	})
	add(rights.Group, unlike(copies, groups, never, sameGroup), Problem{
		Code: "CONSUMER_GROUPS_DIFFER", Reason: "consumer groups have different settings in the broker groups",
		Remedy: "`tandemctl group get GROUP` shows them; `tandemctl group update` sets all alike",
	})
	add(rights.Topic, unlike(active, topics, own, sameQueues), Problem{
		Code: "TOPIC_QUEUES_DIFFER", Reason: "topics have different queues or permissions in the broker groups",
		Remedy: "none, if that is meant; else `tandemctl topic update` sets all alike", Notice: true,
	})
	allTopics, allGroups := namesIn(copies, topics, own), namesIn(copies, groups, never)
	for _, t := range active {
		add(rights.Topic, lacking(t.Value.topics, allTopics), Problem{
			Code: "TOPICS_MISSING", Reason: t.Broker + " lacks topics that others have", Notice: true,
			Remedy: "none, if that is meant; else repeat `tandemctl topic create` or `tandemctl topic delete`",
		})
		add(rights.Group, lacking(t.Value.groups, allGroups), Problem{
			Code: "CONSUMER_GROUPS_MISSING", Reason: t.Broker + " lacks consumer groups that others have", Notice: true,
			Remedy: "a proxy adds them when they are used; else repeat `tandemctl group create` or `tandemctl group delete`",
		})
	}
	return found
}

func sameType(a, b *config.Topic) bool { return typeOf(a) == typeOf(b) }

func sameQueues(a, b *config.Topic) bool {
	return a.GetReadQueues() == b.GetReadQueues() && a.GetWriteQueues() == b.GetWriteQueues() && a.GetPerm() == b.GetPerm()
}

// sameGroup compares the settings that Tandem obeys.
func sameGroup(a, b *config.Group) bool {
	obeyed := func(g *config.Group) *config.Group {
		return &config.Group{
			ConsumeEnable: g.ConsumeEnable, ConsumeMessageOrderly: g.GetConsumeMessageOrderly(),
			RetryMaxTimes: g.RetryMaxTimes, ConsumeTimeoutMinutes: g.ConsumeTimeoutMinutes,
			RetryPolicyJson: g.GetRetryPolicyJson(), Attributes: g.GetAttributes(), ForbiddenTopics: g.GetForbiddenTopics(),
		}
	}
	return a.GetEtag() == b.GetEtag() || proto.Equal(obeyed(a), obeyed(b))
}

// typeOf is the type of a topic's messages, as the proxy reads it.
func typeOf(t *config.Topic) string {
	if kind := strings.ToUpper(t.GetAttributes()["message.type"]); kind != "" && kind != "UNSPECIFIED" {
		return kind
	}
	return "NORMAL"
}

// unlike returns the names of the entries that two broker groups have, and not alike.
func unlike[E any](
	copies []In[tableCopy], table func(tableCopy) map[string]*E, skip func(string) bool, alike func(a, b *E) bool,
) []string {
	first, names := map[string]*E{}, map[string]bool{}
	for _, t := range copies {
		for name, e := range table(t.Value) {
			if other := first[name]; other == nil {
				first[name] = e
			} else if !alike(other, e) && !skip(name) {
				names[name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// namesIn returns the sorted names of the entries that any broker group has.
func namesIn[E any](copies []In[tableCopy], table func(tableCopy) map[string]*E, skip func(string) bool) []string {
	all := map[string]*E{}
	for _, t := range copies {
		maps.Copy(all, table(t.Value))
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), skip)
}

// lacking returns the names that a table does not have.
func lacking[E any](table map[string]*E, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return table[name] != nil })
}

// firstNames writes the first of a list of names, and how many follow.
func firstNames(names []string) string {
	const most = 5
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
