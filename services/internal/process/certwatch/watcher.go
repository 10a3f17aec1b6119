package certwatch

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/instrument"
)

const (
	warningPeriod = 30 * 24 * time.Hour
	readEvery     = time.Second
	logEvery      = 24 * time.Hour
)

// Watcher follows the certificate files of one service. ExpiringCerts may be called concurrently, and reads no file.
type Watcher struct {
	fileSets      []*watchedFiles                                  // Only Open and then Run use them.
	expiryPerFile atomic.Pointer[[]*clusterv1.ExpiringCertificate] // one for each file, however late it expires
}

// Open reads the files.
func Open(files ...Files) *Watcher {
	w := &Watcher{}
	for _, f := range files {
		if f.Cert != "" || f.CA != "" {
			w.fileSets = append(w.fileSets, &watchedFiles{Files: f})
		}
	}
	w.reload()
	return w
}

func (w *Watcher) reload() {
	byFile := map[string]*clusterv1.ExpiringCertificate{}
	for _, set := range w.fileSets {
		set.reload()
		for file, c := range set.firstToExpireByFile {
			if other := byFile[file]; other == nil || c.NotAfter.Before(other.GetExpiresAt().AsTime()) {
				byFile[file] = &clusterv1.ExpiringCertificate{
					File: file, Subject: c.Subject.String(), ExpiresAt: timestamppb.New(c.NotAfter),
					NeedsRestart: set.NeverReloaded, Problem: other.GetProblem(),
				}
			}
			byFile[file].Problem = cmp.Or(byFile[file].GetProblem(), set.problemOf(file))
		}
	}
	var all []*clusterv1.ExpiringCertificate
	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		all = append(all, byFile[file])
	}
	w.expiryPerFile.Store(&all)
}

func timeLeft(c *clusterv1.ExpiringCertificate) time.Duration {
	return time.Until(c.GetExpiresAt().AsTime())
}

// ExpiringCerts returns the certificates that expire within 30 days or have a problem. The caller must not change them.
func (w *Watcher) ExpiringCerts() (soon []*clusterv1.ExpiringCertificate) {
	for _, c := range *w.expiryPerFile.Load() {
		if timeLeft(c) <= warningPeriod || c.GetProblem() != "" {
			soon = append(soon, c)
		}
	}
	return soon
}

// RegisterGauge makes the gauges of the time that each file has left, and of its problem.
func (w *Watcher) RegisterGauge(meters metric.MeterProvider) error {
	set := instrument.New(meters.Meter("github.com/tandemlog/tandem/certwatch"))
	set.Gauges("tandem.certificate.time_left", "s", "Time until the first certificate of a file expires, by file.",
		func(observe instrument.Observe) {
			for _, c := range *w.expiryPerFile.Load() {
				observe(int64(timeLeft(c).Seconds()), attribute.String("file", c.GetFile()))
			}
		})
	set.Gauges("tandem.certificate.unusable", "{file}", "1 if a file was renewed wrongly or has expired, by file.",
		func(observe instrument.Observe) {
			for _, c := range *w.expiryPerFile.Load() {
				observe(min(int64(len(c.GetProblem())), 1), attribute.String("file", c.GetFile()))
			}
		})
	return set.Err()
}

// loggedWarning is what was last logged about a file.
type loggedWarning struct{ expiresAt, loggedAt time.Time }

// Run follows the files until ctx ends. It logs an expiring certificate at once, then daily, and when it has expired.
func (w *Watcher) Run(ctx context.Context, log *slog.Logger) error {
	if len(w.fileSets) == 0 {
		<-ctx.Done()
		return nil
	}
	warned := map[string]loggedWarning{}
	for {
		w.warn(log, warned)
		if !backoff.Sleep(ctx, readEvery) {
			return nil
		}
		w.reload()
	}
}

func (w *Watcher) warn(log *slog.Logger, warned map[string]loggedWarning) {
	now := time.Now()
	for _, c := range w.ExpiringCerts() {
		last, end := warned[c.GetFile()], c.GetExpiresAt().AsTime()
		if timeLeft(c) > warningPeriod || last.expiresAt.Equal(end) && now.Sub(last.loggedAt) < logEvery &&
			last.loggedAt.After(end) == now.After(end) {
			continue
		}
		warned[c.GetFile()] = loggedWarning{expiresAt: end, loggedAt: now}
		log := log.With(slog.String("file", c.GetFile()), slog.String("subject", c.GetSubject()),
			slog.Time("not_after", end), slog.Bool("needs_restart", c.GetNeedsRestart()))
		if now.After(end) {
			log.Error("a certificate has expired, and new connections fail; replace the file")
		} else {
			log.Warn("a certificate expires soon; replace the file")
		}
	}
}
