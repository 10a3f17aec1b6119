package app

import "golang.org/x/sys/unix"

// On macOS, this clock goes on while the machine sleeps.
const bootClockID = unix.CLOCK_MONOTONIC
