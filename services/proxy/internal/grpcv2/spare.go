package grpcv2

import (
	"context"
	"hash/fnv"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// The Java client keeps one connection for its whole list of addresses. If that proxy's machine falls silent, the
// client 5.2.2 notices it after two heartbeats, and older clients after more than five minutes. No other proxy can reach
// the client meanwhile. But a producer opens a connection for each distinct list in its route, repeats a failed send at
// a broker of another name, and then avoids the list that has failed. So its route gets a spare queue, whose list has
// the other proxies. The proxy chooses the real queue of each send anyway.

const (
	// spareBroker is the broker's name in a spare queue.
	spareBroker = "other proxies"
	// maxRemembered bounds the routes that a connection remembers.
	maxRemembered = 4096
)

// addSpare adds a spare queue to the route of a Java producer that already has this very route. The client rejects a
// route if it cannot reach one of its lists, so a first route or a changed route must not depend on other proxies.
func (s *Server) addSpare(ctx context.Context, resp *v2.QueryRouteResponse) {
	caller, known := peer.FromContext(ctx)
	if !known || caller.LocalAddr == nil || languageOf(ctx, nil) != v2.Language_JAVA {
		return
	}
	local, _ := netip.ParseAddrPort(caller.LocalAddr.String()) // without an address, no entry names this proxy
	spare := spareQueue(resp.GetMessageQueues(), s.o.Host, local)
	if spare != nil && connectionOf(ctx).repeatsRoute(clientID(ctx), resp) && s.core.Producers.Has(ownID(ctx)) {
		resp.MessageQueues = append(resp.MessageQueues, spare)
	}
}

// spareQueue returns a queue at the client's other addresses, or nil. The proxy runs on this host, and the client has
// reached it at the local address.
func spareQueue(queues []*v2.MessageQueue, host string, local netip.AddrPort) *v2.MessageQueue {
	i := slices.IndexFunc(queues, func(q *v2.MessageQueue) bool { return q.GetPermission() == v2.Permission_READ_WRITE })
	// Ordered messages need one connection, and the client repeats them at no other broker.
	if i < 0 || slices.Contains(queues[i].GetAcceptMessageTypes(), v2.MessageType_FIFO) ||
		slices.Contains(queues[i].GetAcceptMessageTypes(), v2.MessageType_LITE) {
		return nil
	}
	listed := queues[i].GetBroker().GetEndpoints().GetAddresses()
	others := slices.DeleteFunc(slices.Clone(listed), func(a *v2.Address) bool { return namesProxy(a, host, local) })
	if len(others) == len(listed) || len(others) < 2 { // a list of one proxy would fail during that proxy's restart
		return nil
	}
	spare := proto.CloneOf(queues[i])
	spare.Permission, spare.Broker.Name, spare.Broker.Endpoints.Addresses = v2.Permission_WRITE, spareBroker, others
	return spare
}

// namesProxy reports whether an entry of a client's list is this proxy. It looks up no name that a client has sent.
func namesProxy(entry *v2.Address, host string, local netip.AddrPort) bool {
	if entry.GetPort() != int32(local.Port()) {
		return false
	}
	if ip, err := netip.ParseAddr(strings.Trim(entry.GetHost(), "[]")); err == nil {
		return ip == local.Addr().Unmap()
	}
	listed, _, _ := strings.Cut(entry.GetHost(), ".")
	own, _, _ := strings.Cut(host, ".")
	return strings.EqualFold(listed, own) || listed == "localhost" && local.Addr().IsLoopback()
}

// routeKey names the route of one topic at one client.
type routeKey struct{ client, topic string }

// repeatsRoute notes a route that has queues, and reports whether the client's last route of that topic was equal.
func (c *connection) repeatsRoute(client string, resp *v2.QueryRouteResponse) bool {
	encoded, _ := proto.Marshal(resp) // a route that cannot be encoded is not sent either
	hash := fnv.New64a()
	_, _ = hash.Write(encoded) // a hash never fails
	key := routeKey{client, resp.GetMessageQueues()[0].GetTopic().GetName()}
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.routes[key]
	if c.routes == nil || len(c.routes) >= maxRemembered {
		c.routes = map[routeKey]uint64{}
	}
	c.routes[key] = hash.Sum64()
	return last == hash.Sum64()
}
