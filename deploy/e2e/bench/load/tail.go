package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

var errEnough = errors.New("the tail has read enough")

// tailOld reads the whole log again and again.
func tailOld(ctx context.Context, args *worker.Args, a *worker.Answer) error {
	c, err := ledger.Dial(ledger.Options{Addresses: strings.Split(args.Text("addrs"), ",")})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	b, err := c.Bounds(ctx, ledger.Linearizable)
	if err != nil {
		return err
	}
	began, read := time.Now(), 0.0
	for read == 0 || time.Since(began) < args.Duration("time") {
		err := c.Tail(ctx, ledger.TailOptions{}, func(e *ledger.Entry) error {
			if read++; e.GetIndex() == b.GetCommittedIndex() {
				return errEnough
			}
			return nil
		})
		if !errors.Is(err, errEnough) {
			return err
		}
	}
	a.Number["done"], a.Number["per second"] = read, read/time.Since(began).Seconds()
	return nil
}

// tailNew measures the time from the start of an append until a tail has its entry.
func tailNew(ctx context.Context, args *worker.Args, a *worker.Answer) error {
	c, err := ledger.Dial(ledger.Options{Addresses: strings.Split(args.Text("addrs"), ",")})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	appender, body := c.Appender(ledger.AppenderOptions{}), make([]byte, args.Int("body"))
	first, err := appender.Append(ctx, body)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var ended error
	tailed := make(chan int64, 1)
	go func() {
		defer close(tailed)
		ended = c.Tail(ctx, ledger.TailOptions{From: first.GetIndex()}, func(e *ledger.Entry) error {
			select {
			case tailed <- e.GetIndex():
			case <-ctx.Done():
			}
			return nil
		})
	}()
	*a, err = worker.Loop(1, args.Duration("time"), func(int) func() error {
		return func() error {
			r, err := appender.Append(ctx, body)
			if err != nil {
				return err
			}
			for index := range tailed {
				if index >= r.GetIndex() {
					return nil
				}
			}
			return ended
		}
	})
	return err
}
