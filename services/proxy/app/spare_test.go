package app

import (
	"net/netip"
	"os"
	"testing"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

func TestAJavaProducerGetsASpareQueueAtTheOtherProxies(t *testing.T) {
	t.Parallel()
	machine, _ := os.Hostname()
	for name, c := range map[string]struct {
		kind, language string
		hosts          []string // the proxy that is asked comes first
		consumes, want bool
	}{
		"IP addresses":          {"NORMAL", "JAVA", []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, false, true},
		"host names":            {"DELAY", "JAVA", []string{machine + ".test", "b.test", "c.test"}, false, true},
		"only one other proxy":  {"NORMAL", "JAVA", []string{"127.0.0.1", "127.0.0.2"}, false, false},
		"the proxy is unlisted": {"NORMAL", "JAVA", []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"}, false, false},
		"ordered messages":      {"MIXED", "JAVA", []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, false, false},
		"another language":      {"NORMAL", "PYTHON", []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, false, false},
		"a consumer":            {"NORMAL", "JAVA", []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, c.kind)
			list, port := &v2.Endpoints{}, int32(netip.MustParseAddrPort(r.cfg.Listen).Port())
			for _, host := range c.hosts {
				list.Addresses = append(list.Addresses, &v2.Address{Host: host, Port: port})
			}
			ctx, settings := metadata.AppendToOutgoingContext(r.ctx(), "x-mq-language", c.language), r.producerSettings()
			if c.consumes {
				settings = r.consumerSettings()
			}
			_, _, err := greet(ctx, r, settings)
			r.must(err)
			demandLastQueueAt := func(want *v2.Endpoints) {
				t.Helper()
				resp, err := r.QueryRoute(ctx, &v2.QueryRouteRequest{Topic: r.name, Endpoints: list})
				r.expect(v2.Code_OK)(resp, err)
				queues := resp.GetMessageQueues()
				first, last := queues[0].GetBroker(), queues[len(queues)-1].GetBroker()
				if !proto.Equal(last.GetEndpoints(), want) || (first.GetName() == last.GetName()) != (want == list) {
					t.Fatalf("the first queue is at %v and the last at %v, want the last at %v", first, last, want)
				}
			}
			demandLastQueueAt(list) // a first route depends on no other proxy
			if c.want {
				demandLastQueueAt(&v2.Endpoints{Addresses: list.GetAddresses()[1:]})
				list.Scheme = v2.AddressScheme_IPv4 // nor does a changed route
			}
			demandLastQueueAt(list)
		})
	}
}
