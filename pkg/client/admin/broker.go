package admin

import (
	"context"
	"errors"
	"sync"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Errors of a broker group of which only one service is known.
var (
	ErrNoStorage = errdefs.New(errdefs.FailedPrecondition, "NO_STORAGE_KNOWN",
		"no storage of the broker group is known").
		WithRemedy("start its nodes if they are down; else add the addresses of its storages")
	ErrNoConfigSync = errdefs.New(errdefs.FailedPrecondition, "NO_CONFIG_SYNC_KNOWN",
		"no config sync node of the broker group is known").
		WithRemedy("start its nodes if they are down; else add the addresses of its config sync nodes")
)

// Broker is a broker group. Its clients are made when they are first asked for, and the Cluster closes them. Its
// fields must not be changed. All methods may be called concurrently.
type Broker struct {
	Nodes

	o           Options
	refusal     error      // If it is not nil, it is returned in place of any client.
	mu          sync.Mutex // guards the following
	storage     *client.Client
	config      *config.Client
	coordinator *coordinator.Client
	closed      bool
}

// Storage returns the client of the group's storages.
func (b *Broker) Storage() (*client.Client, error) {
	if len(b.Storages) == 0 {
		return nil, ErrNoStorage
	}
	return dialOnce(b, &b.storage, func() (*client.Client, error) {
		return client.Dial(context.Background(), b.o.storage(b.Storages)) // it does not wait
	})
}

// Config returns the client of the group's config sync nodes.
func (b *Broker) Config() (*config.Client, error) {
	if len(b.ConfigSyncs) == 0 {
		return nil, ErrNoConfigSync
	}
	return dialOnce(b, &b.config, func() (*config.Client, error) { return config.Dial(b.o.config(b.Nodes)) })
}

// Coordinator returns the client of the group's coordinator.
func (b *Broker) Coordinator() (*coordinator.Client, error) {
	switch {
	case len(b.ConfigSyncs) == 0:
		return nil, ErrNoConfigSync
	case len(b.Storages) == 0:
		return nil, ErrNoStorage
	}
	return b.describer()
}

// describer is Coordinator for a caller that only describes groups, and so needs no storage.
func (b *Broker) describer() (*coordinator.Client, error) {
	storages := b.Storages
	if len(storages) == 0 {
		storages = b.ConfigSyncs // The client demands an address, which it then does not call.
	}
	return dialOnce(b, &b.coordinator, func() (*coordinator.Client, error) {
		return coordinator.Dial(coordinator.Options{Storage: b.o.storage(storages), Config: b.o.config(b.Nodes)})
	})
}

func dialOnce[C any](b *Broker, at **C, dial func() (*C, error)) (_ *C, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil, nodes.ErrClosed
	}
	if b.refusal != nil {
		return nil, b.refusal
	}
	if *at == nil {
		*at, err = dial()
	}
	return *at, err
}

func (b *Broker) close() (err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil
	}
	b.closed = true
	if b.coordinator != nil {
		err = b.coordinator.Close()
	}
	if b.storage != nil {
		err = errors.Join(err, b.storage.Close())
	}
	if b.config != nil {
		err = errors.Join(err, b.config.Close())
	}
	return err
}
