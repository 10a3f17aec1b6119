package grpcx

import (
	"context"
	"errors"
	"net"
	"testing"
)

func TestEnterReturnsWhileItsHandlerHangs(t *testing.T) {
	t.Parallel()
	s, err := NewServer(ServerOptions{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	disk := make(chan struct{})
	defer close(disk)
	reply, err := Enter(ctx, s.Entry("/s/Read"), func(context.Context) (string, error) {
		cancel()
		<-disk
		return "late", nil
	})
	if reply != "" || !errors.Is(err, context.Canceled) {
		t.Errorf("%q, %v", reply, err)
	}
	if n, _ := s.calls.open(); n != 1 {
		t.Errorf("the server waits for %d calls", n)
	}
	_, err = Enter(t.Context(), s.Entry("/s/Read"), func(context.Context) (string, error) { panic("fault") })
	if !errors.Is(err, errPanic) {
		t.Errorf("a panic: %v", err)
	}
}

func TestEnterEndsWithItsServer(t *testing.T) {
	t.Parallel()
	s, err := NewServer(ServerOptions{})
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	served, calls := make(chan error), 0
	go func() { served <- s.Serve(ctx, ln) }()
	for range 2 {
		_, err = Enter(t.Context(), s.Entry("/s/Wait"), func(ctx context.Context) (string, error) {
			calls++
			stop()
			<-ctx.Done()
			return "", ctx.Err()
		})
		if !errors.Is(err, ErrDraining) || calls != 1 {
			t.Errorf("%d calls, %v", calls, err)
		}
	}
	if err := <-served; err != nil {
		t.Error(err)
	}
}

func TestAHandlerThatHangsGivesItsMemoryBack(t *testing.T) {
	t.Parallel()
	s, err := NewServer(ServerOptions{LargeReplies: []string{"/s/Read"}})
	if err != nil {
		t.Fatal(err)
	}
	s.memory = newMemory(1, 1<<20) // room for one reply
	ctx, cancel := context.WithCancel(t.Context())
	disk := make(chan struct{})
	defer close(disk)
	_, err = Enter(ctx, s.Entry("/s/Read"), func(context.Context) (string, error) {
		cancel()
		<-disk
		return "late", nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	reply, err := Enter(t.Context(), s.Entry("/s/Read"), func(context.Context) (string, error) { return "next", nil })
	if reply != "next" || err != nil {
		t.Errorf("beside a read that hangs: %q, %v", reply, err)
	}
}
