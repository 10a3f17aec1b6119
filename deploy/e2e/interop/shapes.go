package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/pkg/client"
)

// shape is a broker's folder that is not plain, and what a broker must show after Tandem's storage alone had it.
type shape struct {
	folder   string
	settings []string // of the broker
	link     string   // a folder beside the store that becomes its log
	puts     int      // to the first topic, by Tandem's client
	topics   []string
	messages int            // in all topics
	units    map[string]int // of light queues; Tandem's client puts one message into each
}

var allShapes = []shape{
	{
		folder: "light-queues", settings: []string{"enableLmq=true", "enableMultiDispatch=true"},
		topics: []string{"TopicL"}, messages: 100 + 2, units: map[string]int{"%LMQ%a": 100 + 1, "%LMQ%b": 100 + 1},
	},
	{folder: "batch-queues", topics: []string{"TopicQ", "TopicS"}, messages: 50 + 5},
	{folder: "queue-numbers", puts: 80, topics: []string{"TopicA"}, messages: 40 + 80},
	{folder: "waiting", topics: []string{"TopicW"}, messages: 10 + 6}, // the 6 are due when the broker is back
	{folder: "log-elsewhere", link: "disk2-commitlog", topics: []string{"TopicE"}, messages: 100},
}

// shapes gives each folder to Tandem and then to a broker.
func shapes(ctx context.Context, s *stage, version string) (string, error) {
	j, err := s.judge(ctx, s.q)
	if err != nil {
		return "", err
	}
	var names []string
	var errs []error
	for _, sh := range allShapes {
		if err := j.shown(ctx, sh); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", sh.folder, err))
		}
		names = append(names, sh.folder)
	}
	if len(errs) > 0 {
		return "", errors.Join(errs...)
	}
	return fmt.Sprintf("a RocketMQ %s broker shows all messages of folders that Tandem had before: %s",
		version, strings.Join(names, ", ")), nil
}

// shown gives a folder to Tandem and then to a broker, and wants all of its messages from that.
func (j *judge) shown(ctx context.Context, sh shape) error {
	store, err := j.unpack(sh.folder)
	if err != nil {
		return err
	}
	if sh.link != "" {
		if err := os.Symlink(filepath.Join("..", sh.link), filepath.Join(store, "commitlog")); err != nil {
			return err
		}
	}
	if err := j.had(ctx, store, sh); err != nil {
		return err
	}
	b, err := j.master(ctx, sh.folder, store, sh.settings...)
	if err != nil {
		return err
	}
	return errors.Join(j.shows(ctx, b, sh), b.Kill())
}

// shows wants all that the folder holds from its broker.
func (j *judge) shows(ctx context.Context, b *broker, sh shape) error {
	if _, err := j.receives(ctx, sh.messages, sh.topics...); err != nil {
		return err
	}
	for queue, units := range sh.units {
		got, _, err := j.client.Ask(ctx, "offsets %s %s 0", b.addr, queue)
		if err != nil {
			return err
		}
		if want := fmt.Sprint(0, units); got != want {
			return fmt.Errorf("the broker has the offsets %s in %s, due are %s", got, queue, want)
		}
	}
	for i := range sh.puts {
		key := message(i+1, sh.topics[0]).GetKeys()[0]
		if got, _, err := j.client.Ask(ctx, "find %s %s", sh.topics[0], key); err != nil || got != "1" {
			return errors.Join(fmt.Errorf("the broker finds %q messages with the key %s, due is 1", got, key), err)
		}
	}
	j.say("%s: the consumer received all %d messages; %d puts are found by key", sh.folder, sh.messages, sh.puts)
	return nil
}

// had lets Tandem's storage have a folder for a while.
func (j *judge) had(ctx context.Context, store string, sh shape) error {
	n, err := j.writable(ctx, store, "brokerRole=ASYNC_MASTER", "enableLmq=true")
	if err != nil {
		return err
	}
	p := &putter{p: n.Producer(client.ProducerOptions{}), topic: sh.topics[0]}
	if err := p.all(ctx, sh.puts, client.StatusOK); err != nil {
		return err
	}
	for queue := range sh.units {
		m := message(0, sh.topics[0])
		m.Properties["INNER_MULTI_DISPATCH"] = queue
		if _, err := p.p.Put(ctx, m); err != nil {
			return err
		}
	}
	return n.Stop(ctx)
}
