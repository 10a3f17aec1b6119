package service

import (
	"fmt"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/pkg/units"
)

// Hours is a duration that may be written as RocketMQ does, as a number of hours.
type Hours time.Duration

// String leaves out minutes and seconds where there are none.
func (h Hours) String() string {
	switch d := time.Duration(h); {
	case d == 0:
		return "0"
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", int64(d/time.Hour))
	default:
		return d.String()
	}
}

// MarshalText implements encoding.TextMarshaler.
func (h Hours) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hours) UnmarshalText(text []byte) error {
	s := string(text)
	if _, err := strconv.Atoi(s); err == nil {
		s += "h"
	}
	d, err := units.ParseDuration(s)
	if err != nil {
		return fmt.Errorf("%q is no time: write hours, or a number and a unit, such as 72, 72h, 3d, 30m", text)
	}
	*h = Hours(d)
	return nil
}
