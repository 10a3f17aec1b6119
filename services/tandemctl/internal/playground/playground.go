package playground

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// stopBudget is what a node gets to stop before it is killed; above a broker's own shutdownTimeout.
const stopBudget = 50 * time.Second

// Playground is a master and its slaves with the services beside them, or the members of a ledger.
type Playground struct {
	Options // Dir is absolute

	Nodes       []*Process // storages, brokers, or the ledger's members
	ConfigSyncs []*Process // one for each storage, or none
	Proxies     []*Process // one or none; with brokers one for each
	Witnesses   []*Process // one or none
	Master      *Process   // the storage that accepted writes when Start returned
	Secret      string     // of Admin, with Rights

	// With Traces, the caller receives the spans and serves the console at these addresses.
	OTLPListen, ConsoleListen string

	lock  io.Closer
	ports *spawn.Ports  // held as long as the playground runs
	exits chan *Process // each process once, when it has ended
}

// services are all that have addresses, the parts of brokers too.
func (p *Playground) services() []*Process {
	return slices.Concat(p.Nodes, p.Witnesses, p.ConfigSyncs, p.Proxies)
}

// all are the processes in the order in which they are started.
func (p *Playground) all() []*Process {
	if p.Broker {
		return slices.Concat(p.Nodes, p.Witnesses)
	}
	return p.services()
}

// Open takes the folder and writes the configurations. Wrong options are errors of the class InvalidArgument.
func Open(o Options) (p *Playground, err error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	p = &Playground{Options: o}
	if err := p.layOut(); err != nil {
		return nil, err
	}
	if p.Witness {
		p.layOutWitness()
	}
	if p.Dir == "" {
		if p.Dir, err = os.MkdirTemp("", "tandem-playground-"); err != nil {
			return nil, fmt.Errorf("make a folder for the data: %w", err)
		}
	}
	if p.Dir, err = filepath.Abs(p.Dir); err != nil {
		return nil, err
	}
	if err := apart(p.From, p.Dir); err != nil {
		return nil, err
	}
	if p.lock, err = claim(p.Dir); err != nil {
		return nil, err
	}
	if err := p.prepare(); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// Close releases the folder.
func (p *Playground) Close() error { return p.lock.Close() }

// MarkFile marks a folder as a playground's, and is locked while that runs.
const MarkFile = "playground.lock"

// claim makes the folder, or takes one that is empty or a playground's already, and locks it: nothing else there is touched.
func claim(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, vfs.DirMode); err != nil {
		return nil, invalidf("cannot make the folder of --dir: %v", err)
	}
	names, err := os.ReadDir(dir)
	if err != nil {
		return nil, invalidf("cannot use the folder of --dir: %v", err)
	}
	mark := filepath.Join(dir, MarkFile)
	if _, err := os.Lstat(mark); err != nil && len(names) > 0 {
		return nil, invalidf("--dir %s is not empty, and does not belong to a playground (it has no %s): "+
			"name a new or empty folder", dir, MarkFile)
	}
	lock, err := durable.Lock(vfs.OS(), mark)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, errdefs.Newf(errdefs.FailedPrecondition, "PLAYGROUND_RUNS", "a playground runs in %s already", dir).
			WithRemedy("stop it with Ctrl-C where it runs, or choose another --dir")
	}
	if err != nil {
		return nil, invalidf("cannot use the folder of --dir: %v", err)
	}
	return lock, nil
}

// prepare makes the folders, copies the store to begin with, and writes the configurations.
func (p *Playground) prepare() error {
	for _, n := range p.services() {
		if err := n.place(p.Dir); err != nil {
			return err
		}
	}
	if p.From != "" {
		if err := p.takeOver(); err != nil {
			return err
		}
	}
	if p.Rights {
		if err := p.prepareRights(); err != nil {
			return err
		}
	}
	err := errors.Join(p.prepareArchive(), p.choosePorts())
	for _, n := range p.all() {
		err = errors.Join(err, n.writeConfig())
	}
	for _, n := range slices.Concat(p.Nodes, p.Witnesses) {
		if err == nil && !p.Broker {
			err = n.forgetBroker()
		}
	}
	return err
}

// choosePorts gives addresses to the nodes that have none yet.
func (p *Playground) choosePorts() error {
	var all []*string
	for _, n := range p.services() {
		all = append(all, &n.Listen, &n.HAListen, &n.DebugListen)
	}
	if p.Traces {
		all = append(all, &p.OTLPListen, &p.ConsoleListen)
	}
	var taken []string
	for _, addr := range all {
		taken = append(taken, *addr)
	}
	p.ports = spawn.NewPorts(taken...)
	if p.UsualPorts {
		p.takeUsualPorts()
	}
	for _, addr := range all {
		if *addr != "" {
			continue
		}
		port, err := p.ports.Take(1)
		if err != nil {
			return err
		}
		*addr = spawn.Loopback(port)
	}
	return nil
}

// takeUsualPorts gives the first node the default ports of its services, and each further node the ports 20 above.
func (p *Playground) takeUsualPorts() {
	const apart = 20
	take := func(addr *string, port int) {
		if *addr == "" && p.ports.TakeIfFree(port) {
			*addr = spawn.Loopback(port)
		}
	}
	for i, n := range slices.Concat(p.Nodes, p.Witnesses) {
		if p.Ledger {
			take(&n.Listen, 20911+i*apart)
			continue
		}
		take(&n.Listen, 10911+i*apart)
		take(&n.HAListen, 10912+i*apart)
		take(&n.DebugListen, 10913+i*apart)
	}
	for i, n := range p.ConfigSyncs {
		take(&n.Listen, 10921+i*apart)
	}
	for i, n := range p.Proxies {
		take(&n.Listen, 8081+i*apart)
	}
	if p.Traces {
		take(&p.OTLPListen, 4317)
		take(&p.ConsoleListen, 10980)
	}
}

// Start starts all processes and waits until they work together. Stop must follow, also after an error.
func (p *Playground) Start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, p.ReadyTimeout)
	defer cancel()
	what, await := "a master and "+human.Plural(p.Slaves, "slave"), p.awaitStorages
	if p.Ledger {
		what, await = human.Plural(len(p.Nodes), "node"), p.awaitLedger
	}
	if p.Witness {
		what = "a master, a slave and their witness"
	}
	p.Report("starting " + what + " in " + p.Dir)
	p.exits = make(chan *Process, len(p.all()))
	if err := p.await(ctx, "the last run did not stop in time", p.lastRun); err != nil {
		return err
	}
	env := childEnv(os.Environ())
	if p.Traces {
		env = tracingEnv(env)
	}
	for _, n := range p.all() {
		if err := n.start(env, p.exits); err != nil {
			return err
		}
	}
	return await(ctx)
}

// Supervise calls ended for each process that ends. It returns when ctx ends, or with an error when none is left.
func (p *Playground) Supervise(ctx context.Context, ended func(*Process)) error {
	for range p.all() {
		select {
		case <-ctx.Done():
			return nil
		case n := <-p.exits:
			ended(n)
		}
	}
	return errdefs.New(errdefs.Unavailable, "ALL_ENDED", "all nodes have ended").
		WithRemedy("their logs are under %s", p.Dir)
}

// dial makes a client of the storages.
func (p *Playground) dial(ctx context.Context) (*client.Client, error) {
	o := p.Client
	o.Addresses = Addresses(p.Nodes)
	return client.Dial(ctx, o)
}

// masterSearch is how long a stop waits for the nodes to say which of them is the master.
const masterSearch = 500 * time.Millisecond

// stopOrder is proxy, config sync, witness, slaves, then the present master: it then has no node to hand over to,
// cannot go on alone, and is master again at the next start.
func (p *Playground) stopOrder(ctx context.Context) []*Process {
	order := p.all()
	if p.Failover() {
		i := max(p.findMaster(ctx), 0)
		order[0], order[i] = order[i], order[0]
	}
	slices.Reverse(order)
	return order
}

// findMaster returns the index of the storage that accepts writes now, -1 when none says so.
func (p *Playground) findMaster(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, masterSearch)
	defer cancel()
	c, err := p.dial(ctx)
	if err != nil {
		return -1
	}
	defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
	return slices.IndexFunc(diagnosis.Ask(ctx, c), func(v diagnosis.Storage) bool { return diagnosis.Writable(v.Status) })
}

// Stop ends all processes and waits for each. When hurry is closed, those that have not stopped are killed.
func (p *Playground) Stop(ctx context.Context, hurry <-chan struct{}) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-hurry:
			cancel(errors.New("asked to stop a second time"))
		case <-ctx.Done():
		}
	}()
	var failed error
	for _, n := range p.stopOrder(ctx) {
		if n.Process == nil || n.Ended() {
			continue
		}
		one, end := context.WithTimeout(ctx, stopBudget)
		if err := n.Stop(one); err != nil && one.Err() != nil { // one that ended by itself was reported
			failed = errors.Join(failed, errdefs.New(errdefs.Aborted, "KILLED", "a node was killed").Wrap(err).
				WithRemedy("its log is %s; it recovers at the next start", n.LogFile))
		}
		end()
	}
	return failed
}
