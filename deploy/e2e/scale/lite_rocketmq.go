package scale

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
)

// liteOnRocketMQ plays the scene lite on one broker of RocketMQ, without the failover. Both sizes use the same servers,
// and the small size comes first. Its messages warm the compilers up.
func (r *run) liteOnRocketMQ(ctx context.Context, l *cluster.Launcher) {
	r.Say("starting RocketMQ %s", rocketVersion)
	dir := l.Dir + "/rocketmq"
	site := &liteRocket{Servers: rocketmq.ResolveProxy(ctx, dir, rocketVersion).Servers(dir)}
	defer os.RemoveAll(site.Store("broker")) //nolint:errcheck // the end of the scene removes what is left
	defer site.Close()
	site.start(ctx)
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	g := joinLiteGroup(ctx, site.endpoint, liteGroupSize)
	defer g.consume(ctx)()
	var few, many liteFigures
	what := fmt.Sprintf("lite on RocketMQ, %d and %d: ", fewLiteTopics, rocketLiteTopics)
	// What RocketMQ cannot take is a figure, and no failure of the run.
	err := must.Try(func() {
		few.latency, few.memory = r.timeLite(ctx, g, site.broker, fewLiteTopics, rocketLiteTopics), site.memory(ctx)
		g.acked.Store(0)
		many.latency = r.timeLite(ctx, g, site.broker, rocketLiteTopics, rocketLiteTopics)
		many.memory = site.memory(ctx)
	})
	must.Do(context.Cause(ctx))
	if err != nil {
		r.Note(what+"has failed", "%.200s", err.Error())
		return
	}
	for _, percent := range []int{50, 99} {
		text, _ := compareTimes(few, many, percent)
		r.Note(fmt.Sprintf("%sp%d from send to listener", what, percent), "%s", text)
	}
	r.Note(what+"live memory for each", "%.0f bytes", bytesEach(few, many, rocketLiteTopics).live)
}

// liteRocket is RocketMQ with lite topics: a name server, a broker, and a proxy in a process of its own.
type liteRocket struct {
	*rocketmq.Servers
	broker, endpoint string
}

func (s *liteRocket) start(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*cluster.Patience)
	defer cancel()
	s.StartNameServer(ctx, rocketmq.Quick)
	settings := slices.Concat(rocketmq.LiteSettings, []string{
		"bindAddress=127.0.0.1", "timerWheelEnable=false", "diskMaxUsedSpaceRatio=95",
		"brokerFastFailureEnable=false", "osPageCacheBusyTimeOutMills=60000", "maxLiteSubscriptionCount=10000000",
	})
	s.broker = s.StartBroker(ctx, "broker", rocketmq.Recommended, settings...).Addr
	s.Await(ctx)
	s.createTables(ctx)
	s.endpoint = s.StartProxy(ctx, rocketmq.Recommended).Endpoint
	s.Await(ctx)
}

func (s *liteRocket) createTables(ctx context.Context) {
	const createGroup = 200
	conn := must.Get(remoting.Connect(ctx, new(net.Dialer).DialContext, s.broker, 1<<20))
	defer conn.Close() //nolint:errcheck // all answers have come
	attributes := map[string]string{}
	for name, value := range liteTables().group.GetAttributes() {
		attributes["+"+name] = value
	}
	_, _, err := conn.Call(ctx, createGroup, nil, must.Get(json.Marshal(map[string]any{
		"groupName": featureName, "consumeMessageOrderly": true, "attributes": attributes,
	})))
	must.Dof(err, "create the group on RocketMQ")
	createRocketTopic(ctx, s.broker, featureName, strconv.Itoa(featureQueues), "LITE")
}

var histogramTotal = regexp.MustCompile(`(?m)^Total +\d+ +(\d+)`)

// memory returns the live objects of the broker and the proxy. Their heaps have a fixed size, so resident memory would
// say nothing.
func (s *liteRocket) memory(ctx context.Context) (sum memory) {
	for _, server := range s.All[1:] {
		histogram := must.Get(cluster.Output(ctx, "", "jcmd", strconv.Itoa(server.PID()), "GC.class_histogram"))
		total := histogramTotal.FindStringSubmatch(histogram)
		must.Hold(total != nil, "jcmd has printed no total: %.200s", histogram)
		sum.live += must.Get(strconv.ParseFloat(total[1], 64))
	}
	return sum
}
