package sim

import "context"

// task is work in the background that can be interrupted. One goroutine calls its methods.
type task struct {
	start func()
	// stop waits until the work has ended.
	stop func()
}

// startTask runs work until ctx ends.
func startTask(ctx context.Context, work func(context.Context)) *task {
	t := &task{}
	t.start = func() {
		ctx, cancel := context.WithCancel(ctx)
		done := make(chan struct{})
		t.stop = func() {
			cancel()
			<-done
		}
		go func() {
			defer close(done)
			work(ctx)
		}()
	}
	t.start()
	return t
}
