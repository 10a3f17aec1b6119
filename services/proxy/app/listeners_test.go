package app

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

func TestOnlyExternalClientsGetTheAdvertisedAddress(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", func(c *Config) {
		c.ExternalListen, c.Classic.Advertise = servicetest.FreeAddr(t), []string{"10.1.2.3:99"}
	})
	for arrival, want := range map[string]string{r.cfg.Listen: r.cfg.Listen, r.cfg.ExternalListen: "10.1.2.3:99"} {
		r.MessagingServiceClient = v2.NewMessagingServiceClient(servicetest.Dial(t, arrival))
		r.send(r.message("grpc", nil))

		c := r.classicAt(arrival)
		if route := string(c.call(0, 105, nil, "").body); !strings.Contains(route, `{"0":"`+want+`"}`) {
			t.Errorf("the route at %s does not name %s: %s", arrival, want, route)
		}
		host, id := netip.MustParseAddrPort(want), c.call(0, 310, c.sendFields(), "classic").Fields["msgId"]
		if !strings.HasPrefix(id, fmt.Sprintf("%X%08X", host.Addr().AsSlice(), host.Port())) {
			t.Errorf("the message id at %s does not name %s: %s", arrival, want, id)
		}
	}
}
