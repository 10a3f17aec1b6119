package lane

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// Only a near storage gets lanes. Each lane has a congestion window of its own. On a far, thin link, a busy lane makes
// the others lose packets, and their windows then need seconds to open again. Lanes save only microseconds.

const (
	// nearRoundTrip lies well between the 5 ms within a region and the 80 ms to another one.
	nearRoundTrip = 20 * time.Millisecond
	// roundTripSamples is how many slow round trips end one measurement.
	roundTripSamples = 8
)

var errNotNear = errors.New("no round trip to the storage was quick enough for a lane")

// Distance is an option of a stream, whose caller can then ask how far the stream's storage is.
type Distance struct {
	grpc.EmptyCallOption
	storage *storage
}

// AwaitNear reports whether the storage has proved to be near before ctx ends.
func (d *Distance) AwaitNear(ctx context.Context) bool {
	for pause := newPause(); d.storage != nil; {
		if d.storage.isNear(ctx) {
			return true
		}
		if !pause.Wait(ctx) {
			break
		}
	}
	return false
}

// isNear reports whether one of several round trips is quick, which proves that the storage is near. Slow round trips
// prove nothing, because either process may be busy or paused. So the callers ask again later, and log nothing.
//
// The kernel's round trip would end at a TCP relay. A health check reaches the storage, waits for no disk, and counts
// in no metric.
func (s *storage) isNear(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, openingTimeout)
	defer cancel()
	health := healthpb.NewHealthClient(s.ClientConnInterface)
	for range roundTripSamples {
		began := time.Now()
		if _, err := health.Check(ctx, &healthpb.HealthCheckRequest{}); err != nil {
			return false
		}
		if time.Since(began) < nearRoundTrip {
			return true
		}
	}
	return false
}
