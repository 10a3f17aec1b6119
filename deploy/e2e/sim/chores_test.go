package sim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
)

var topicCount = flag.Int("topics", 20, "the number of topics in TestGrowthOfChores, from 20 on")

const (
	operatorTrip = 100 * time.Millisecond
	// behindGroups is the number of consumer groups that have lag and no members.
	behindGroups = 20
)

// fillTables creates topics in each broker group. One consumer group reads all, and each of the behindGroups reads one.
func (s *stage) fillTables(ctx context.Context, b *admin.Broker) (none struct{}, _ error) {
	tables, noTables := b.Config()
	storages, noStorages := b.Storage()
	if err := errors.Join(noTables, noStorages); err != nil {
		return none, err
	}
	producer := storages.Producer(client.ProducerOptions{})
	var offsets []*config.Offset
	var calls errgroup.Group
	calls.SetLimit(250)
	for i := range *topicCount {
		topic, group := fmt.Sprint("topic-", i), fmt.Sprint("group-", i)
		for queue := range int32(queues) {
			offsets = append(offsets, &config.Offset{Topic: topic, Group: "all", QueueId: queue})
		}
		calls.Go(func() error {
			_, err := tables.Topics().Create(ctx, newTopic(topic), nil)
			if err != nil || i >= behindGroups {
				return err
			}
			if _, err := producer.Put(ctx, &client.Message{Topic: topic, Body: []byte(topic)}); err != nil {
				return err
			}
			time.Sleep(lookInterval) // The clock moves only when the message is in its queue.
			earliest := &configsyncv1.ResetRequest_Earliest{Earliest: true}
			return errorOf(tables.Offsets().Reset(ctx, &config.ResetRequest{Group: group, Topic: topic, To: earliest}))
		})
	}
	err := calls.Wait()
	for batch := range slices.Chunk(offsets, 1000) {
		err = errors.Join(err, errorOf(tables.Offsets().CommitBatch(ctx, batch, true)))
	}
	return none, err
}

// chore is a task of an operator.
type chore struct {
	name string
	do   func() error
}

func errorOf[T any](_ T, err error) error { return err }

func (s *stage) choresAt(c *admin.Cluster) []chore {
	ctx, last := s.t.Context(), s.world.Groups[s.Layout.Groups-1].Name
	expect := func(got, want any, err error) error {
		if err == nil && got != want {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return err
	}
	status := func() error { return expect(problemsOf(c.Status(ctx)), "no problem", nil) }
	return []chore{
		{"status", status},
		{"consumer notices", func() error {
			notices, err := c.ConsumerNotices(ctx)
			notices = slices.DeleteFunc(notices, func(n admin.ConsumerNotice) bool { return n.Group == "all" })
			return expect(len(notices), behindGroups, err)
		}},
		{"lag", func() error {
			rows, err := c.Lag(ctx, "", "")
			sums := slices.CompactFunc(rows, func(a, b admin.In[*config.Lag]) bool {
				return a.Broker == b.Broker && a.Value.GetTopic() == b.Value.GetTopic() &&
					a.Value.GetGroup() == b.Value.GetGroup()
			})
			return expect(len(sums), (*topicCount+behindGroups)*s.Layout.Groups, err)
		}},
		{"list topics", func() error { return errorOf(c.Topics(ctx, "")) }},
		{"describe a group", func() error { return errorOf(c.DescribeGroup(ctx, "group-0")) }},
		{"create a topic", func() error { return errorOf(c.TopicTable().Add(ctx, newTopic("new"), admin.ChangeOptions{})) }},
		{"delete a topic", func() error { return errorOf(c.TopicTable().Delete(ctx, "new", admin.ChangeOptions{})) }},
		{"mistype a node", func() error {
			_, err := c.Promote(ctx, admin.RoleRequest{Address: "typo:10911"}, false)
			return expect(errors.Is(err, admin.ErrNoSuchNode), true, nil)
		}},
		{"retire", func() error { return errorOf(c.Retire(ctx, last, admin.RetireOptions{})) }},
	}
}

// measureChores returns the round trips and the calls that each chore takes for an operator who is far away.
func (s *stage) measureChores(m *meter) (trips, calls []figure) {
	s.check(errorOf(admin.Each(s.t.Context(), s.cluster, s.fillTables)))
	s.awaitHealth()
	operator := s.world.Net.NewHost()
	for _, machine := range s.world.Machines {
		machine.Host.SetPath(operator, simnet.Path{RoundTrip: operatorTrip})
	}
	c := s.discover(operator)
	defer c.Close()
	s.check(errorOf(c.ConsumerNotices(s.t.Context()))) // It connects to all services.
	for _, chore := range s.choresAt(c) {
		began := time.Now()
		used := m.during(func() {
			if err := chore.do(); err != nil {
				s.t.Errorf("%s in the layout %s: %v", chore.name, s.Layout.Name, err)
			}
		})
		trips = append(trips, figure{chore.name + ": round trips", float64(time.Since(began)) / float64(operatorTrip)})
		calls = append(calls, figure{chore.name + ": calls", float64(used.sent[operator.Addr].calls)})
	}
	return trips, calls
}

// An operator's task takes no more round trips with more broker groups, and no more calls for each of them.
func TestGrowthOfChores(t *testing.T) {
	groups := sizes(t, 2, 4)
	groups[0] = max(groups[0], 2) // The only broker group cannot be retired.
	trips, calls := make([][]figure, len(groups)), make([][]figure, len(groups))
	for i, n := range groups {
		inZones(t, n, world.Services, func(s *stage, m *meter) { trips[i], calls[i] = s.measureChores(m) })
	}
	t.Log(tableOf(groups, trips), "\n", tableOf(groups, calls))
	checkGrowth(t, groups, trips, func(before float64, _, _ int) float64 { return before + 1.5 })
	// Now and then, a task also pays for the search for a master.
	checkGrowth(t, groups, calls, func(before float64, from, to int) float64 {
		return inProportion(before, from, to) + float64(3*to)
	})
}

// keepPutting demands that a broker group confirms each put within plannedPause, until ctx ends.
func (s *stage) keepPutting(ctx context.Context, b *admin.Broker) (none struct{}, _ error) {
	storages, err := b.Storage()
	if err != nil {
		return none, err
	}
	for producer := storages.Producer(client.ProducerOptions{}); backoff.Sleep(ctx, plannedPause/4); {
		began := time.Now()
		result, err := producer.Put(s.t.Context(), &client.Message{Topic: probeTopic, Body: []byte(b.Name)})
		if took := time.Since(began); result.GetStatus() != client.StatusOK || took > plannedPause {
			s.t.Errorf("a put to %s has taken %v: %v, %v", b.Name, took, result, err)
		}
	}
	return none, nil
}

// addLastGroup restarts one node of each broker group at a time, as Kubernetes does.
func (s *stage) addLastGroup(*meter) {
	s.check(errorOf(s.cluster.TopicTable().Create(s.t.Context(), newTopic(probeTopic), admin.ChangeOptions{})))
	defer startTask(s.t.Context(), func(ctx context.Context) {
		if _, err := admin.Each(ctx, s.cluster, s.keepPutting); err != nil {
			s.t.Error(err)
		}
	}).stop()
	s.world.ListAllGroups()
	for zone := s.Layout.Nodes - 1; zone >= 0; zone-- {
		began := time.Now()
		var restarts sync.WaitGroup
		for _, m := range s.world.Zone(zone) {
			restarts.Go(func() { stopInTurn(m)() })
		}
		restarts.Wait()
		time.Sleep(lookInterval) // A proxy that has stopped in order is no problem for the status.
		s.awaitHealth()
		s.t.Logf("zone %d of the layout %s has restarted in %v", zone, s.Layout.Name, time.Since(began))
	}
	status := s.cluster.Status(s.t.Context())
	if !status.Healthy() || len(status.Proxies) != len(s.world.Proxies) {
		s.t.Fatalf("the status has %d proxies, and says: %s", len(status.Proxies), problemsOf(status))
	}
	if listed := status.Proxies[0].Routes(); len(listed) != s.Layout.Groups {
		s.t.Errorf("the proxies list %v", listed)
	}
}

func TestGrowthByOneBrokerGroup(t *testing.T) {
	if *groupCounts == "" {
		t.Skip("it needs -groups")
	}
	for _, form := range world.Forms() {
		t.Run(string(form), func(t *testing.T) {
			groups := max(2, slices.Max(sizes(t)))
			inZones(t, groups, form, (*stage).addLastGroup, func(o *world.Options) { o.AddsGroup = true })
		})
	}
}
