package app

import (
	"context"
	"log/slog"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// defaultLiteTopicFiles is the default of RocketMQ's maxLmqConsumeQueueNum. RocketMQ maps a file for each queue.
	defaultLiteTopicFiles = 20_000
	// liteFileTime is how long a stop may take for each of the files that maxLiteTopicFiles allows: 2 s by default.
	liteFileTime = 100 * time.Microsecond
	// mostLiteTopics keeps the file of their table below 1 GiB, also with the longest names.
	mostLiteTopics = 3_000_000
)

func (c *Config) checkLite() error {
	switch {
	case c.MaxLiteTopics < 1 || c.MaxLiteTopics > mostLiteTopics:
		return errdefs.Invalid("maxLiteTopics", "%d is not within 1 and %d", c.MaxLiteTopics, mostLiteTopics)
	case c.MaxLiteTopicFiles < 0:
		return errdefs.Invalid("maxLiteTopicFiles", "%d is negative", c.MaxLiteTopicFiles)
	}
	return nil
}

// exportLite writes RocketMQ's queue files for the lite topics at a stop, and reports whether they are complete. The
// role is handed over by then, but the clients of a node without a slave wait meanwhile.
func (a *app) exportLite(ctx context.Context) bool {
	files := min(max(a.cfg.MaxLiteTopicFiles, defaultLiteTopicFiles), mostLiteTopics)
	ctx, cancel := context.WithTimeout(ctx, time.Duration(files)*liteFileTime)
	defer cancel()
	err := a.queues.ExportLite(ctx, a.cfg.MaxLiteTopicFiles)
	if err != nil {
		a.env.Logger.Warn("not all lite topics have RocketMQ's queue files; before RocketMQ gets this folder, raise "+
			"maxLiteTopicFiles, and start and stop this node until this warning no longer comes",
			slog.Int("lite_topics", a.queues.Lite().Len()), slog.Int("max_lite_topic_files", a.cfg.MaxLiteTopicFiles),
			slog.Any("error", err))
	}
	return err == nil
}
