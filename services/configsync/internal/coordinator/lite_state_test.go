package coordinator

import (
	"fmt"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq"
)

func TestTheHoldersOfAnExclusiveLiteTopicKeepTheirTurns(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind(rocketmq.AttributeLiteModel, rocketmq.LiteExclusive)
		r.subscribe("m0", "a")
		r.snapshot()
		want := "m0"
		for i := 11; i > 0; i-- {
			r.sync(fmt.Sprint("m", i), &liteRequest{Add: []string{"a"}, Replace: true})
			want += fmt.Sprint("m", i)
		}
		for _, from := range []string{"changes", "a base"} {
			r.snapshot()
			r.handOver(0)
			r.expectLite("m0", "")
			got := ""
			r.c.session.Load().withLiteGroups("T", func(lg *liteGroup) {
				for _, m := range lg.holders.all["a"] {
					got += m.id
				}
			})
			r.check(got == want, "from %s, the holders are %s, want %s", from, got, want)
		}
	})
}
