package operation

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/units"
)

// The retentions that are no times.
const (
	DefaultRetention = "default"
	forever          = "forever"
)

// ParseRetention reads a time, "forever" or DefaultRetention, and returns the value of rocketmq.AttributeReserveTime.
// That is empty for the default. Its error names the given field.
func ParseRetention(field, text string) (string, error) {
	switch text {
	case DefaultRetention:
		return "", nil
	case forever:
		return strconv.FormatInt(math.MaxInt64, 10), nil
	}
	d, err := units.ParseDuration(text)
	if err != nil || d < time.Hour || d%time.Hour != 0 {
		return "", errdefs.Invalid(field, "cannot be %.64q", text).
			WithRemedy("write whole hours or days with their unit, such as `36h` or `365d`, or `forever`, or `default`")
	}
	return strconv.FormatInt(int64(d/time.Hour), 10), nil
}

// Retention returns the retention of a topic, which may be nil, or 0 if it has the default.
func Retention(t *config.Topic) time.Duration {
	return rocketmq.ReserveTime(t.GetName(), t.GetAttributes()[rocketmq.AttributeReserveTime])
}

// RetentionText writes the retention of a topic as ParseRetention reads it.
func RetentionText(t *config.Topic) string {
	const day = 24 * time.Hour
	switch d := Retention(t); {
	case d == 0:
		return DefaultRetention
	case d == rocketmq.Forever:
		return forever
	case d%day == 0 && d/day <= math.MaxUint16:
		return fmt.Sprintf("%dd", d/day)
	default:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
}
