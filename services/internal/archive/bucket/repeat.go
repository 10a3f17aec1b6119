package bucket

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// tries is how often a request to a server is made before it counts as failed. S3 expects its clients to repeat.
const tries = 5

// setback describes a request whose last try has failed for a reason that may pass.
type setback struct {
	err   error
	tries int
	// first is when its first try failed.
	first time.Time
	// silence is how long the last try took, or 0 if another request has succeeded meanwhile.
	silence time.Duration
}

// repeating is a bucket that repeats failed requests.
type repeating struct {
	Bucket
	again     func(setback) bool
	succeeded atomic.Uint64
}

// withRepeats hides the single failures of a server. A server that answers nothing for a whole timeout is down, and
// further tries would only delay that news.
func withRepeats(b Bucket, timeout time.Duration) Bucket {
	return &repeating{Bucket: b, again: func(s setback) bool { return s.tries < tries && s.silence < timeout }}
}

// Patient returns a bucket that waits for the end of an outage, so that a short one does not end a restore of hours.
func Patient(b Bucket, patience time.Duration) Bucket {
	return &repeating{Bucket: b, again: func(s setback) bool {
		return time.Since(s.first) < patience && !errors.Is(s.err, ErrNoCredentials)
	}}
}

// repeat calls try until it succeeds or is given up. A try that has made progress begins the count again.
func (r *repeating) repeat(ctx context.Context, try func() (progress bool, err error)) error {
	pause := backoff.Backoff{Min: 50 * time.Millisecond, Max: 5 * time.Second}
	var s setback
	for {
		began, succeeded := time.Now(), r.succeeded.Load()
		progress, err := try()
		if err == nil {
			r.succeeded.Add(1)
			return nil
		}
		// The server that has a role's credentials fails now and then too.
		if errdefs.ClassOf(err) != errdefs.Unavailable && !errors.Is(err, ErrNoCredentials) {
			return err
		}
		if progress || s.tries == 0 {
			s = setback{first: time.Now()}
			pause.Reset()
		}
		s.err, s.tries, s.silence = err, s.tries+1, 0
		if !progress && r.succeeded.Load() == succeeded {
			s.silence = time.Since(began)
		}
		if !r.again(s) {
			return err
		}
		if !pause.Wait(ctx) {
			return context.Cause(ctx)
		}
	}
}

func (r *repeating) Put(ctx context.Context, key string, data []byte) error {
	return r.repeat(ctx, func() (bool, error) { return false, r.Bucket.Put(ctx, key, data) })
}

func (r *repeating) Get(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	err = r.repeat(ctx, func() (_ bool, err error) {
		data, err = r.Bucket.Get(ctx, key, offset, length)
		return false, err
	})
	return data, err
}

// List goes on after the last key that it has delivered.
func (r *repeating) List(ctx context.Context, prefix, after string, each func(string, int64) bool) error {
	return r.repeat(ctx, func() (progress bool, err error) {
		err = r.Bucket.List(ctx, prefix, after, func(key string, size int64) bool {
			after, progress = key, true
			return each(key, size)
		})
		return progress, err
	})
}

func (r *repeating) Folders(ctx context.Context, parent string) (names []string, err error) {
	err = r.repeat(ctx, func() (_ bool, err error) {
		names, err = r.Bucket.Folders(ctx, parent)
		return false, err
	})
	return names, err
}

func (r *repeating) Delete(ctx context.Context, key string) error {
	return r.repeat(ctx, func() (bool, error) { return false, r.Bucket.Delete(ctx, key) })
}
