package traces

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
)

func TestLateTraces(t *testing.T) {
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "50")
	bin := programs(t)
	for name, form := range map[string]cluster.Form{"services": cluster.Services, "broker": cluster.Broker} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := start(t, bin, form, "telemetry.sampleRatio=0")
			g.checkSlowSlaves()
			g.checkRefusal()
			g.checkWaitForMaster()
		})
	}
}

// checkSlowSlaves lets a send of each protocol wait for frozen slaves.
func (g *group) checkSlowSlaves() {
	const pause = 500 * time.Millisecond
	master := g.master()
	defer g.connect(g.proxy)
	g.connect(master)
	classic := g.classicProducer()
	sends := map[string]func(){
		"rpc.system.name=grpc": func() { g.send() },
		"network.protocol.name=remoting": func() {
			_, err := classic.Place()
			testkit.Must(g.t, err)
		},
	}
	slaves := slices.Delete([]int{0, 1, 2}, master.ID, master.ID+1)
	freeze := func(on bool) {
		for _, id := range slaves {
			g.Nodes[id].Storage().Freeze(on)
		}
	}
	for protocol, send := range sends {
		send() // The first send also opens connections.
		// On a busy machine, a slave may confirm the send before the signal has stopped all its threads.
		for took := time.Duration(0); took < pause/2; {
			freeze(true)
			began, thawed := time.Now(), make(chan struct{})
			time.AfterFunc(pause, func() {
				freeze(false)
				close(thawed)
			})
			send()
			took = time.Since(began)
			<-thawed
		}
		g.spans.Await(g.t, "the wait for both slaves", func(all spantest.Spans) bool {
			return slices.ContainsFunc(all.Named("wait for slaves"), func(wait spantest.Span) bool {
				return wait.Attributes["tandem.slaves.awaited"] == fmt.Sprint(slaves) && all.Of(wait.Trace).Match(`
					SendMessage | tandem.trace.late=slow messaging.destination.name=orders `+protocol+`
					  wait in proxy
					  Put | server.port=*
					    wait for slaves`) != nil
			})
		})
	}
}

func (g *group) checkRefusal() {
	misdirected := *g.member
	misdirected.Topic = "no such topic"
	if misdirected.Send(g.t.Context(), &v2.SystemProperties{MessageType: v2.MessageType_NORMAL}) == nil {
		g.t.Error("the send was not refused")
	}
	g.spans.AwaitTree(g.t, "SendMessage | ERROR tandem.trace.late=failed error.type=ILLEGAL_TOPIC")
}

func (g *group) checkWaitForMaster() {
	g.send()
	faults.Kill(g.master().Processes()...)
	g.spans.AwaitTree(g.t, `
		SendMessage | tandem.trace.late=slow messaging.message.id=`+g.send()+`
		  wait for master
		  Put`)
}
