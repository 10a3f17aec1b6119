package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

func main() {
	commands := map[string]worker.Command{"put": put, "append": appendEntries, "replay": tailOld, "follow": tailNew}
	if err := worker.Run(context.Background(), os.Stdin, os.Stdout, commands); err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

func put(ctx context.Context, args *worker.Args, a *worker.Answer) error {
	o := client.Options{Addresses: []string{args.Text("addr")}}
	if account := args.Text("account"); account != "" {
		logIn(&o, account, args.Text("secret"))
	}
	c, err := client.Dial(ctx, o)
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	options := client.ProducerOptions{Resend: args.Text("resend") != ""}
	if acks := int32(args.Int("acks")); acks >= 0 { // else the storage decides
		options.Acks = &acks
	}
	producer := c.Producer(options)
	size := args.Int("body")
	message := func() *client.Message { return &client.Message{Topic: "benchmark", Body: make([]byte, size)} }
	if args.Text("plain") != "" {
		if err := stored(producer.Put(ctx, message())); err != nil { // who connects is not measured
			return err
		}
		*a, err = worker.Loop(args.Int("under"), args.Duration("time"), func(int) func() error {
			m := message()
			return func() error { return stored(producer.Put(ctx, m)) }
		})
		return err
	}
	m := message()
	return producer.Stream(ctx, func(s *client.Sender) error {
		*a, err = worker.Window(args.Int("under"), args.Duration("time"), func(done func(error)) error {
			_, err := s.Send(ctx, m, func(o client.Outcome) { done(stored(o.Result, o.Err)) })
			return err
		})
		return err
	})
}

// stored returns what kept a message from being PUT_OK.
func stored(r *client.Result, err error) error {
	if err == nil && r.GetStatus() != client.StatusOK {
		err = fmt.Errorf("a put is answered %s: %s", client.StatusName(r.GetStatus()), r.GetReason())
	}
	return err
}

func appendEntries(ctx context.Context, args *worker.Args, a *worker.Answer) error {
	c, err := ledger.Dial(ledger.Options{Addresses: strings.Split(args.Text("addrs"), ",")})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	appender, body := c.Appender(ledger.AppenderOptions{}), make([]byte, args.Int("body"))
	if args.Text("plain") != "" {
		if _, err := appender.Append(ctx, body); err != nil { // who connects is not measured
			return err
		}
		*a, err = worker.Loop(args.Int("under"), args.Duration("time"), func(int) func() error {
			return func() error {
				_, err := appender.Append(ctx, body)
				return err
			}
		})
		return err
	}
	return appender.Stream(ctx, func(s *ledger.Sender) error {
		*a, err = worker.Window(args.Int("under"), args.Duration("time"), func(done func(error)) error {
			_, err := s.Send(ctx, body, func(o ledger.Outcome) { done(o.Err) })
			return err
		})
		return err
	})
}
