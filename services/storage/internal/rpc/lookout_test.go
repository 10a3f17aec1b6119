package rpc

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestWhichAttemptsShowADeath(t *testing.T) {
	const timeout = 375 * time.Millisecond
	failure := func(code syscall.Errno) error { return &net.OpError{Err: os.NewSyscallError("connect", code)} }
	refused, silent := failure(syscall.ECONNREFUSED), errors.New("no answer")
	for name, tc := range map[string]struct {
		attempts []error // The last one repeats.
		gone     bool
		within   time.Duration
	}{
		"refused":                      {[]error{refused}, true, 0},
		"the listener closes late":     {[]error{nil, nil, refused}, true, timeout / 4},
		"the address has vanished":     {[]error{nil, silent}, true, 2 * timeout},
		"no route leads there":         {[]error{failure(syscall.EHOSTUNREACH)}, true, timeout},
		"alive":                        {[]error{nil}, false, timeout},
		"alive behind a lossy link":    {[]error{silent, silent, silent, silent, nil, silent}, false, 2 * timeout},
		"this node lacks descriptors":  {[]error{failure(syscall.EMFILE)}, false, timeout},
		"only the text says a refusal": {[]error{errors.New("connection refused")}, false, timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			var made atomic.Int64
			began := time.Now()
			gone := takesNoConnection(t.Context(), timeout, func(ctx context.Context) error {
				if err := tc.attempts[min(int(made.Add(1)), len(tc.attempts))-1]; !errors.Is(err, silent) {
					return err
				}
				<-ctx.Done()
				return ctx.Err()
			})
			if took := time.Since(began); gone != tc.gone || took > tc.within {
				t.Errorf("%s: gone is %t after %v, want %t within %v", name, gone, took, tc.gone, tc.within)
			}
		})
	}
}

func TestALookThatRunsOutOfTimeShowsNoDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		if takesNoConnection(ctx, time.Second, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }) {
			t.Error("the caller's deadline counts as a vanished address")
		}
	})
}
