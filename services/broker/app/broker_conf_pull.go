package app

import (
	"log/slog"
	"math"

	"github.com/tandemlog/tandem/pkg/units"
	proxy "github.com/tandemlog/tandem/services/proxy/app"
)

// translatePulls takes the limits of the answer to a pull. RocketMQ has one for messages in memory and one for messages
// on the disk. The proxy cannot tell these apart, and takes the higher one: no client gets more than it asks for.
func (b *brokerConf) translatePulls() {
	for _, limit := range []struct {
		own, prefix    string
		inMemory, most int64 // inMemory is the default of RocketMQ
		read           func(key string, least, most int64) int64
	}{
		{"proxy.classic.maxPullMessages", "maxTransferCountOnMessage", 32, proxy.MostPullMessages, b.number},
		{"proxy.classic.maxPullBytes", "maxTransferBytesOnMessage", 256 << 10, proxy.MostPullBytes, b.size},
	} {
		memory, disk := limit.prefix+"InMemory", limit.prefix+"InDisk"
		key, value := memory, limit.inMemory
		if b.has(memory) {
			value = limit.read(memory, 1, math.MaxInt32)
		}
		if onDisk := limit.read(disk, 1, math.MaxInt32); onDisk > value {
			key, value = disk, onDisk
		}
		if b.d.IsSet(limit.own) {
			continue
		}
		if value > limit.most {
			b.d.Note(slog.LevelWarn, "%s: %s is %d, the most that a pull can get", b.byKey[key].Source, key, limit.most)
		}
		for _, lower := range []string{memory, disk} {
			if n, err := units.ParseSize(b.byKey[lower].Value); err == nil && n < value {
				b.d.Note(slog.LevelInfo, "%s: %s has no effect, as the higher limit applies to messages in memory and on "+
					"the disk alike", b.byKey[lower].Source, lower)
			}
		}
		b.set(limit.own, min(value, limit.most), key)
		b.used[memory], b.used[disk] = true, true
	}
	const usualPull, replyRoom = 4 << 20, 1 << 20 // the default reply holds these bytes of records, and of all else
	if bytes := b.c.Proxy.Classic.MaxPullBytes; bytes > max(b.c.Storage.MaxMessageSize, usualPull) {
		b.d.Default("storage.maxReplySize", int64(bytes)+replyRoom, "proxy.classic.maxPullBytes")
	}
}
