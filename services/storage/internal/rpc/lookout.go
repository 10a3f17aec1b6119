package rpc

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/peer"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// A look makes lookAttempts connections. The first lateListener of them may succeed at a dead process, as the
	// kernel closes its listener after its connections.
	lookAttempts, lateListener = 6, 3
	// attemptsPerTimeout gives the pause between the beginnings of two attempts.
	attemptsPerTimeout = 16
)

// callPromise calls Promise, and remembers the IP address that addr has led to. A name may vanish with its container.
func (p *Peers) callPromise(
	ctx context.Context, addr string, conn *grpc.ClientConn, r *storagev1.PromiseRequest,
) (*storagev1.PromiseResponse, error) {
	var reached peer.Peer
	resp, err := p.promiseWithKnownEpochs(ctx, addr, conn, r, grpc.Peer(&reached))
	if at, ok := reached.Addr.(*net.TCPAddr); ok && err == nil {
		p.lastReached.Store(addr, at)
		p.network.Prefetch(resp.GetHaAddress()) // It may have another name, which is first dialed in a failover.
	}
	return resp, err
}

// AwaitClose implements mastership.Lookout.
func (p *Peers) AwaitClose(ctx context.Context, addr string) bool {
	conn, err := p.Get(addr)
	if err != nil {
		return false // The heartbeats report an address that cannot be used.
	}
	for state := conn.GetState(); conn.WaitForStateChange(ctx, state); state = conn.GetState() {
		if state == connectivity.Ready {
			return true
		}
	}
	return false
}

// IsGone implements mastership.Lookout. It is false for a node that has never answered.
func (p *Peers) IsGone(ctx context.Context, addr string, timeout time.Duration) bool {
	last, _ := p.lastReached.Load(addr)
	at, known := last.(*net.TCPAddr)
	return known && takesNoConnection(ctx, timeout, func(ctx context.Context) error {
		conn, err := p.network.Dial(ctx, "tcp", at.String())
		if err == nil {
			_ = conn.Close() // Nothing was sent.
		}
		return err
	})
}

// takesNoConnection reports whether an attempt to connect is refused, or whether the last attempts all reach no machine.
func takesNoConnection(ctx context.Context, timeout time.Duration, connect func(context.Context) error) bool {
	look, end := context.WithCancelCause(ctx)
	defer end(nil)
	var attempts sync.WaitGroup
	var failures [lookAttempts]error
	for i := range failures {
		attempts.Go(func() {
			attempt, cancel := context.WithTimeout(look, timeout)
			defer cancel()
			if failures[i] = connect(attempt); errors.Is(failures[i], syscall.ECONNREFUSED) {
				end(syscall.ECONNREFUSED)
			}
		})
		if !backoff.Sleep(look, timeout/attemptsPerTimeout) {
			break
		}
	}
	attempts.Wait()
	if look.Err() != nil {
		return errors.Is(context.Cause(look), syscall.ECONNREFUSED)
	}
	return !slices.ContainsFunc(failures[lateListener:], func(err error) bool { return !reachesNoMachine(err) })
}

// reachesNoMachine is false for a failure of this machine, such as a lack of file descriptors.
func reachesNoMachine(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) ||
		errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}
