package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// helm installs or upgrades the release. This cluster's DNS has no cache, so a rollout needs only short pauses.
func (s *story) helm(ctx context.Context, verb, flags string) error {
	var groups []string
	for _, group := range s.brokerGroups {
		groups = append(groups, fmt.Sprintf(`{"name":%q,"nodes":%d}`, group, nodesOf(group)))
	}
	chart := "deploy/helm"
	if s.old != "" {
		chart = s.old + "/deploy/helm --set image.tag=old"
	}
	_, err := s.run(ctx, "helm %s mq %s --wait --timeout 6m --set form=%s,minReadySeconds=10 "+
		"--set-json groups=[%s] %s", verb, chart, s.form, strings.Join(groups, ","), flags)
	return err
}

func nodesOf(group string) int {
	if group == pair {
		return 2
	}
	return 3
}

// upgrade rolls the release out with these broker groups, and watches how many nodes of the old ones are down.
func (s *story) upgrade(ctx context.Context, groups []string, flags string) {
	old := s.brokerGroups
	s.brokerGroups = groups
	var unready int
	var watcher rig.Load
	watcher.Go(ctx, func(ctx context.Context) { unready = s.mostNodesDown(ctx, old) })
	err := s.helm(ctx, "upgrade", flags)
	watcher.Cancel()
	s.Check("nodes of a group that are not ready at a time", unready, "1 at most", unready <= 1)
	must.Do(err)
	s.awaitBrokerGroups(ctx)
}

// mostNodesDown looks once a second until ctx ends.
func (s *story) mostNodesDown(ctx context.Context, groups []string) (unready int) {
	for backoff.Sleep(ctx, time.Second) {
		out, err := s.run(ctx, "kubectl get pods --no-headers")
		if err != nil {
			continue // helm reports a cluster that does not answer
		}
		for _, group := range groups {
			nodes := nodesOf(group)
			ready := countReady(out, "mq-"+group+"-") - countReady(out, "mq-"+group+"-witness-")
			if nodes-ready > max(unready, 1) {
				s.Say("several nodes of group %s are not ready:\n%s", group, out)
			}
			unready = max(unready, nodes-ready)
		}
	}
	return unready
}

// countReady reads kubectl's table, whose columns begin with the name, the ready containers and the status.
func countReady(table, prefix string) (ready int) {
	for line := range strings.Lines(table) {
		if column := strings.Fields(line); strings.HasPrefix(line, prefix) && column[2] == "Running" {
			if some, all, _ := strings.Cut(column[1], "/"); some == all {
				ready++
			}
		}
	}
	return ready
}

func (s *story) tandemctl(ctx context.Context, group, arguments string) (string, error) {
	return s.run(ctx, "kubectl exec mq-%s-0 -- tandemctl %s", group, arguments)
}

// awaitBrokerGroups waits until each would survive the loss of its master.
func (s *story) awaitBrokerGroups(ctx context.Context) {
	must.Do(await(ctx, "the broker groups", func() (err error) {
		for _, group := range s.brokerGroups {
			if _, err = s.tandemctl(ctx, group, "status"); err != nil {
				return err
			}
		}
		return nil
	}))
}

// master returns the pod that accepts writes.
func (s *story) master(ctx context.Context, group string) string {
	out, err := s.tandemctl(ctx, group, "status -o json") // it also fails for a group that has a master
	for line := range strings.Lines(out) {
		var node struct {
			Address string
			Status  struct{ Open bool }
		}
		if json.Unmarshal([]byte(line), &node) == nil && node.Status.Open {
			pod, _, _ := strings.Cut(node.Address, ".")
			return pod
		}
	}
	must.Do(errors.Join(fmt.Errorf("group %s has no master: %s", group, out), err))
	return ""
}

// stored counts the messages that broker groups have in the topic normal.
func (s *story) stored(ctx context.Context, groups ...string) (sum int64, _ error) {
	for _, group := range groups {
		out, err := s.tandemctl(ctx, group, "queues --topic normal -o json")
		if err != nil {
			return 0, err
		}
		for line := range strings.Lines(out) {
			var queue struct {
				End int64 `json:"maxQueueOffset,string"`
			}
			if err := json.Unmarshal([]byte(line), &queue); err != nil {
				return 0, fmt.Errorf("the queue %q: %w", line, err)
			}
			sum += queue.End
		}
	}
	return sum, nil
}

// routes returns the queues that a client finds behind the Service. The order within a topic is kept, as it decides
// the queue of a message group.
func (s *story) routes(ctx context.Context) (queues []string, _ error) {
	at := must.Get(netip.ParseAddrPort(s.endpoint))
	conn := must.Get(grpc.NewClient("passthrough:///"+s.endpoint, grpc.WithContextDialer(s.dial),
		grpc.WithTransportCredentials(insecure.NewCredentials())))
	defer conn.Close() //nolint:errcheck // only read
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", "operator"), patience)
	defer cancel()
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		route, err := v2.NewMessagingServiceClient(conn).QueryRoute(ctx, &v2.QueryRouteRequest{
			Topic: &v2.Resource{Name: topic}, Endpoints: &v2.Endpoints{
				Scheme:    v2.AddressScheme_IPv4,
				Addresses: []*v2.Address{{Host: at.Addr().String(), Port: int32(at.Port())}},
			},
		}, grpc.WaitForReady(true))
		if err != nil || route.GetStatus().GetCode() != v2.Code_OK {
			return nil, errors.Join(fmt.Errorf("no route of %s: %v", topic, route.GetStatus()), err)
		}
		for _, q := range route.GetMessageQueues() {
			queues = append(queues, fmt.Sprintf("%s/%s/%d/%v", topic, q.GetBroker().GetName(), q.GetId(), q.GetPermission()))
		}
	}
	return queues, nil
}
