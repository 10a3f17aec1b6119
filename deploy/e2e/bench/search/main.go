package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

const topic, bodySize = "benchmark", 200

func main() {
	commands := map[string]worker.Command{"keys": keys, "search": search}
	if err := worker.Run(context.Background(), os.Stdin, os.Stdout, commands); err != nil {
		fmt.Fprintln(os.Stderr, "search:", err)
		os.Exit(1)
	}
}

func key(i int) string { return "key" + strconv.Itoa(i) }

func keys(ctx context.Context, args *worker.Args, _ *worker.Answer) error {
	c, err := client.Dial(ctx, client.Options{Addresses: []string{args.Text("addr")}})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	var failed error
	err = c.Producer(client.ProducerOptions{}).Stream(ctx, func(s *client.Sender) error {
		for i := range args.Int("count") {
			m := &client.Message{Topic: topic, Body: make([]byte, bodySize), Keys: []string{key(i)}}
			if _, err := s.Send(ctx, m, func(o client.Outcome) { failed = errors.Join(failed, o.Err) }); err != nil {
				return err
			}
		}
		return nil
	})
	if err = errors.Join(failed, err); err != nil {
		return err
	}
	for range 30 {
		if err = find(ctx, c.Reader(), 0); errdefs.ReasonOf(err) != "INDEX_BEHIND" {
			break
		}
	}
	return err
}

func search(ctx context.Context, args *worker.Args, a *worker.Answer) error {
	c, err := client.Dial(ctx, client.Options{Addresses: []string{args.Text("addr")}})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	r, count := c.Reader(), args.Int("count")
	if err := find(ctx, r, 0); err != nil { // connecting is not measured
		return err
	}
	*a, err = worker.Loop(args.Int("under"), args.Duration("time"), func(int) func() error {
		return func() error { return find(ctx, r, rand.IntN(count)) }
	})
	return err
}

func find(ctx context.Context, r *client.Reader, i int) error {
	resp, err := r.GetByKey(ctx, &client.GetByKeyRequest{Topic: topic, Key: key(i)})
	if n := len(resp.GetMessages()); err == nil && n != 1 {
		err = fmt.Errorf("%d messages have the key %s", n, key(i))
	}
	return err
}
