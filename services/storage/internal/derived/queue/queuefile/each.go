package queuefile

import "golang.org/x/sync/errgroup"

const (
	// batch is how many queues one goroutine of ForEachParallel takes at a time.
	batch = 64
	// workers bounds the goroutines of ForEachParallel. Most of their time they wait for the disk.
	workers = 32
)

// ForEachParallel calls f for every index below n and returns the first error. The files of many queues are handled
// side by side: a disk serves many requests at once, and a journal commits many syncs as one. Up to 64 go in order.
func ForEachParallel(n int, f func(i int) error) error {
	var g errgroup.Group
	g.SetLimit(workers)
	for from := 0; from < n; from += batch {
		g.Go(func() error {
			for i := from; i < min(from+batch, n); i++ {
				if err := f(i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}
