package telemetry

import (
	"errors"
	"log/slog"
	"regexp"
	"strconv"
	"time"
)

// remarkPause is the time before a collector's partial success is logged again. It may answer each export so.
const remarkPause = 10 * time.Minute

// partialSuccess is the answer of a collector that has taken an export, but rejects a part of it, or only warns.
type partialSuccess struct {
	rejected int64
	text     string
}

// remark is a kind of partial success that is logged by itself, so that a warning does not hide a loss.
type remark struct {
	signal   string
	rejected bool
}

// exporterError is all that the exporters show of their errors for a partial success, whose types are internal.
type exporterError interface {
	error
	ErrorType() string
}

var partialSuccessText = regexp.MustCompile(`(?s)^OTLP partial success: (.*) \((-?\d+) [a-z ]+ rejected\)$`)

func partialSuccessOf(err error) (partialSuccess, bool) {
	e, ok := errors.AsType[exporterError](err)
	if !ok {
		return partialSuccess{}, false
	}
	parts := partialSuccessText.FindStringSubmatch(e.Error())
	if parts == nil {
		return partialSuccess{}, false
	}
	rejected, _ := strconv.ParseInt(parts[2], 10, 64) // The exporter has printed an int64.
	return partialSuccess{rejected: max(rejected, 0), text: parts[1]}, true
}

// lostOf returns how many of n exported spans the collector has not taken.
func lostOf(n int64, err error) int64 {
	if err == nil {
		return 0
	}
	if partial, ok := partialSuccessOf(err); ok {
		return min(partial.rejected, n)
	}
	return n
}

// logPartialSuccess logs what the collector has said. The caller holds the lock.
func (c *collector) logPartialSuccess(signal, where string, p partialSuccess) {
	kind := remark{signal, p.rejected > 0}
	if last, ok := c.remarked[kind]; ok && time.Since(last) < remarkPause {
		return
	}
	c.remarked[kind] = time.Now()
	log := c.log.With(
		slog.String("endpoint", where), slog.String("signal", signal), slog.String("answer", cleanText(p.text)))
	if kind.rejected {
		log.Warn("the collector has rejected a part of an export", slog.Int64("rejected", p.rejected))
	} else {
		log.Warn("the collector has accepted an export with a warning")
	}
}
