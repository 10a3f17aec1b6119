package core

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// headStart is how long the first broker group of a receive is asked alone. It usually has messages, and what the
// others lease meanwhile would have to be given back.
const headStart = 100 * time.Millisecond

// firstBatch polls the first broker group, and all others side by side if that has nothing or is slow. It returns the
// first batch that comes, and gives later ones back.
func firstBatch(
	ctx context.Context, brokers []*route.Broker, poll func(context.Context, *route.Broker) (Batch, error),
) (_ Batch, found bool) {
	results, over := make(chan waitResult), make(chan struct{})
	defer close(over)
	begun := 0
	beginUpTo := func(n int) {
		for _, b := range brokers[begun:n] {
			go func() {
				batch, err := poll(ctx, b)
				select {
				case results <- waitResult{batch: batch, err: err}:
				case <-over:
					if err == nil {
						batch.Done(0)
					}
				}
			}()
		}
		begun = n
	}
	beginUpTo(min(1, len(brokers)))
	slow := time.NewTimer(headStart)
	defer slow.Stop()
	for ended := 0; ended < len(brokers); beginUpTo(len(brokers)) {
		select {
		case got := <-results:
			if got.err == nil {
				return got.batch, true
			}
			ended++
		case <-slow.C:
		case <-ctx.Done():
			return Batch{}, false
		}
	}
	return Batch{}, false
}
