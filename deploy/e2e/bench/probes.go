package main

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

// figures are numbers by their names, such as "per second".
type figures = map[string]float64

// measurement measures one thing once. It fails by the package must.
type measurement func(ctx context.Context, v *revision, name string) figures

// probe is a measurement with a name.
type probe struct {
	name string
	run  measurement
	part part
}

// part says what runs while a probe measures. Each part has rounds of its own: nothing else runs then, not even idle.
type part int

const (
	alone        part = iota // services that run for one measurement, and the masters of catch-ups
	withClients              // services that run for a round
	once                     // services for minutes: measured in the first round only
	idleQueues               // services with many queues, and the Java client
	applications             // servers of RocketMQ's clients, and those clients
	flushing                 // such servers with synchronous flush
	distant                  // such servers in two zones
	featured                 // such servers for the rows features
	manyTopics               // such servers with thousands of topics

	// Other systems, in the rounds of withClients. Their failure is no error of the run.
	besideRocketMQ
	besideLedger
	besideProxy      // in the rounds of applications
	besideFlushing   // in the rounds of flushing
	besideDistant    // in the rounds of distant
	besideFeatured   // in the rounds of featured
	besideManyTopics // in the rounds of manyTopics
)

// parts splits probes by their rounds.
func parts(all []probe) [][]probe {
	joins := map[part]part{
		besideRocketMQ: withClients, besideLedger: withClients, besideProxy: applications, besideFlushing: flushing,
		besideDistant: distant, besideFeatured: featured, besideManyTopics: manyTopics,
	}
	split := make([][]probe, besideRocketMQ)
	for _, p := range all {
		in := cmp.Or(joins[p.part], p.part)
		split[in] = append(split[in], p)
	}
	return split
}

// stages splits the probes of a part into the sets whose rounds are played together. With servers of RocketMQ's
// clients, each load is a stage, so its rows are known before the next load begins.
func stages(part []probe) (all [][]probe) {
	var loads []string
	for _, p := range part {
		load := ""
		if p.part >= applications && p.part < besideRocketMQ || p.part >= besideProxy {
			load, _, _ = strings.Cut(p.name, ", ")
		}
		if !slices.Contains(loads, load) {
			loads, all = append(loads, load), append(all, nil)
		}
		i := slices.Index(loads, load)
		all[i] = append(all[i], p)
	}
	return all
}

// Names of probes. "put" is a message to a storage of which a slave must have it, "append" an entry to a ledger of three; "by
// call" is Put or Append by so many callers, "by stream" one sender with so many under way.
const (
	plainTCP                             = "plain TCP stream"
	frames32, frames256                  = "catch-up, 32 KiB frames", "catch-up, 256 KiB frames"
	frames32Cached, frames256Cached      = frames32 + ", file in cache", frames256 + ", file in cache"
	slaves1, slaves2                     = "put by stream to 1 slave, 64", "put by stream to 2 slaves, 64"
	slaves4, slaves8                     = "put by stream to 4 slaves, 64", "put by stream to 8 slaves, 64"
	putStream1, putStream64              = "put by stream, 1", "put by stream, 64"
	putStream512, putStreamAsync         = "put by stream, 512", "put by stream without a slave, 512"
	putCall1, putCall64, putCall512      = "put by call, 1", "put by call, 64", "put by call, 512"
	addStream1, addStream64              = "append by stream, 1", "append by stream, 64"
	addStream512                         = "append by stream, 512"
	addStream4096, natsFast              = "append by stream, 4096", "NATS fast ingest"
	addCall1, addCall64, addCall512      = "append by call, 1", "append by call, 64", "append by call, 512"
	putDisk, putDiskSmall                = "put on a disk, 1 GiB files", "put on a disk, 64 MiB files"
	addDisk                              = "append on a disk"
	rocket1, rocket64                    = "RocketMQ send, 1", "RocketMQ send, 64"
	search1, search64                    = "search by key, 1", "search by key, 64"
	rocketSearch1, rocketSearch64        = "RocketMQ query, 1", "RocketMQ query, 64"
	nats1, nats64, nats512               = "NATS publish, 1", "NATS publish, 64", "NATS publish, 512"
	raft1, raft64, raft512               = "hashicorp/raft, 1", "hashicorp/raft, 64", "hashicorp/raft, 512"
	commitCall, commitStream1, commits16 = "commit by call, 64", "commit by stream, 512", "commit by stream, 16 in each, 512"
	tailOld, tailNew                     = "tail of old entries", "append until a tail has it, 1"
	quarterScale, fullScale              = "config, a quarter of the scale", "config at scale"
)

// probes are all measurements in the order of a round.
func probes() []probe {
	var none cluster.Security
	return slices.Concat([]probe{
		{plainTCP, plainStream(false), alone},
		{frames32Cached, catchUp(plainFrame, true, none), alone},
		{frames256Cached, catchUp(grantedFrame, true, none), alone},
		{plainTLS, plainStream(true), alone},
		{framesTLS, catchUp(grantedFrame, true, withTLS), alone},
		{frames32, catchUp(plainFrame, false, none), alone},
		{frames256, catchUp(grantedFrame, false, none), alone},
		{slaves1, putToAll(1), alone},
		{slaves2, putToAll(2), alone},
		{slaves4, putToAll(4), alone},
		{slaves8, putToAll(8), alone},

		{putStream1, putBy(pair, byStream, 1, 1), withClients},
		{putCall1, putBy(pair, byCall, 1, 1), withClients},
		{putCall1 + withRights, putBy(guardedPair, byCall, 1, 1), withClients},
		{rocket1, rocketPut(1), besideRocketMQ},
		{putStream64, putBy(pair, byStream, 64, 1), withClients},
		{putStream64 + withRights, putBy(guardedPair, byStream, 64, 1), withClients},
		{putCall64, putBy(pair, byCall, 64, 1), withClients},
		{putCall64 + withRights, putBy(guardedPair, byCall, 64, 1), withClients},
		{rocket64, rocketPut(64), besideRocketMQ},
		{putStream512, putBy(pair, byStream, 512, 1), withClients},
		{putStreamAsync, putBy(pair, byStream, 512, 0), withClients},
		{putCall512, putBy(pair, byCall, 512, 1), withClients},
		{search1, searchBy(1), withClients},
		{rocketSearch1, rocketSearch(1), besideRocketMQ},
		{search64, searchBy(64), withClients},
		{rocketSearch64, rocketSearch(64), besideRocketMQ},
	}, ledgerProbes(), []probe{
		{commitCall, commitEach(64), withClients},
		{commitStream1, commitBy(512, 1), withClients},
		{commits16, commitBy(512, 16), withClients},

		{quarterScale, atScale(25_000, 12), once},
		{fullScale, atScale(100_000, 60), once},
	}, diskProbes(), witnessProbes(), idleProbes(), restProbes(), applicationProbes(), productionProbes(),
		featureProbes(), dedupProbes(), traceProbes(), storeProbes())
}

// asyncFlush ends the names of appends that are compared with NATS, which confirms without a flush too.
const asyncFlush = ", async flush"

func ledgerProbes() []probe {
	return []probe{
		{addStream1, appendBy(byStream, 1), withClients},
		{addStream1 + asyncFlush, appendBy(byStream, 1, "flush=async"), withClients},
		{addCall1, appendBy(byCall, 1), withClients},
		{addCall1 + asyncFlush, appendBy(byCall, 1, "flush=async"), withClients},
		{nats1, replicated("nats", "load", 1), besideLedger},
		{raft1, replicated("raft", "load", 1), besideLedger},
		{addStream64, appendBy(byStream, 64), withClients},
		{addStream64 + asyncFlush, appendBy(byStream, 64, "flush=async"), withClients},
		{addCall64, appendBy(byCall, 64), withClients},
		{addCall64 + asyncFlush, appendBy(byCall, 64, "flush=async"), withClients},
		{nats64, replicated("nats", "load", 64), besideLedger},
		{raft64, replicated("raft", "load", 64), besideLedger},
		{addStream512, appendBy(byStream, 512), withClients},
		{addStream512 + asyncFlush, appendBy(byStream, 512, "flush=async"), withClients},
		{addCall512, appendBy(byCall, 512), withClients},
		{addCall512 + asyncFlush, appendBy(byCall, 512, "flush=async"), withClients},
		{nats512, replicated("nats", "load", 512), besideLedger},
		{raft512, replicated("raft", "load", 512), besideLedger},
		{addStream4096 + asyncFlush, appendBy(byStream, 4096, "flush=async"), withClients},
		{natsFast, replicated("nats", "ingest", 4096), besideLedger},
		{tailOld, tailBy("replay"), withClients},
		{tailNew, tailBy("follow"), withClients},
	}
}

// probesOf returns the probes that the rows need; only those of the product itself where another revision stands beside it.
func probesOf(chosen []row, revisions bool) []probe {
	return slices.DeleteFunc(probes(), func(p probe) bool {
		return !slices.ContainsFunc(chosen, func(r row) bool {
			return r.of.probe == p.name || !revisions && r.beside.probe == p.name
		})
	})
}
