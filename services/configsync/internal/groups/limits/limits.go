package limits

import (
	"cmp"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Bounds of what is kept for operators, and shown to them.
const (
	// MaxSubscriptions bounds the subscriptions that are kept of a member, and the topics that a group awaits.
	MaxSubscriptions = 32
	// MaxTextBytes bounds a text, in bytes.
	MaxTextBytes = 256
	// MaxListedMembers and MaxListedBytes bound the members in the description of a group.
	MaxListedMembers = 1000
	MaxListedBytes   = 2 << 20
)

// ErrFull refuses a call that would exceed one of the coordinator's limits.
var ErrFull = errdefs.New(errdefs.ResourceExhausted, "COORDINATOR_FULL", "the coordinator is at a limit").
	WithRemedy("try again later, or spread the groups over more brokers").WithRetry(time.Second)

// CheckRange returns an error that names a field if its value is outside a range.
func CheckRange[N cmp.Ordered](field string, n, least, most N) error {
	if n < least || n > most {
		return errdefs.Invalid(field, "%v is not within %v and %v", n, least, most)
	}
	return nil
}

// ShortenText shortens a text that is only kept for operators.
func ShortenText(s string) string {
	if len(s) <= MaxTextBytes {
		return s
	}
	return strings.Clone(strings.ToValidUTF8(s[:MaxTextBytes], ""))
}

// CeilMillis converts a duration to milliseconds, and rounds up.
func CeilMillis(d *durationpb.Duration) int64 {
	return (d.AsDuration() + time.Millisecond - 1).Milliseconds()
}

// MillisToProto converts milliseconds to a duration.
func MillisToProto(ms int64) *durationpb.Duration {
	return durationpb.New(time.Duration(ms) * time.Millisecond)
}

// OffsetStallTimer measures for how long an offset has not moved. Its times are milliseconds above 0.
type OffsetStallTimer struct{ offset, since int64 }

// Observe records the offset at a time.
func (s *OffsetStallTimer) Observe(offset, now int64) {
	if s.since == 0 || s.offset != offset {
		*s = OffsetStallTimer{offset, now}
	}
}

// Elapsed returns for how long Observe has seen this offset.
func (s *OffsetStallTimer) Elapsed(offset, now int64) *durationpb.Duration {
	if s.since == 0 || s.offset != offset {
		return MillisToProto(0)
	}
	return MillisToProto(now - s.since)
}

// ErrStorageBehind says that a message which the log must have cannot be read yet.
var ErrStorageBehind = errdefs.New(errdefs.Unavailable, "STORAGE_BEHIND", "the storage does not show a message")
