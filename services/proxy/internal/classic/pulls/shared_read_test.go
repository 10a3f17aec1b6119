package pulls

import (
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

func TestOnlyEqualPullsShareARead(t *testing.T) {
	for name, change := range map[string]func(*pull, *wire.Subscription, *coordinator.Serving){
		"group":    func(*pull, *wire.Subscription, *coordinator.Serving) {},
		"epoch":    func(_ *pull, _ *wire.Subscription, by *coordinator.Serving) { by.Epoch++ },
		"epoch id": func(_ *pull, _ *wire.Subscription, by *coordinator.Serving) { by.EpochId++ },
		"tags":     func(_ *pull, sub *wire.Subscription, _ *coordinator.Serving) { sub.StorageTagFilter = "a" },
		"queue":    func(p *pull, _ *wire.Subscription, _ *coordinator.Serving) { p.cursor.queueEnd = new(queueEnd) },
		"offset":   func(p *pull, _ *wire.Subscription, _ *coordinator.Serving) { p.nextOffset++ },
		"count":    func(p *pull, _ *wire.Subscription, _ *coordinator.Serving) { p.maxMessages++ },
		"bytes":    func(p *pull, _ *wire.Subscription, _ *coordinator.Serving) { p.maxBytes++ },
	} {
		r, at := new(wakeRound), new(queueEnd)
		c := newTestConn(serverOfGroups(1), nil)
		for _, group := range []string{"first", "second"} {
			p, sub, by := &pull{conn: c}, new(wire.Subscription), new(coordinator.Serving)
			p.group, p.cursor = group, &cursor{queueEnd: at}
			p.broker = c.service.brokers[0]
			if group == "second" {
				change(p, sub, by)
			}
			r.joinSharedRead(p, p.readKey(sub, by), by)
		}
		shared := len(r.reads) == 1 && slices.Equal(r.reads[0].req.GetFurtherGroups(), []string{"second"})
		if shared != (name == "group") || len(c.storageReadSlots) != len(r.reads) {
			t.Errorf("with another %s there are %d reads in %d slots", name, len(r.reads), len(c.storageReadSlots))
		}
	}
}
