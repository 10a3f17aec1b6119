package main

import (
	"context"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
)

const (
	rightsID = "rights"
	// toGuarded is the server toBroker with enforced rights.
	toGuarded = "rights"
	// The account of all loads. It is not Super, so each call is decided by its rules.
	account, secret = "bench", "0123456789"

	plainTLS, framesTLS = "plain crypto/tls stream", frames256Cached + ", TLS"
	withRights          = ", with rights"

	protectedID = "protected"
	// These end the name of a server with a cluster key and the default of rights.mode, and of one with the mode off.
	withClusterKey, withModeOff = " with cluster key", " with rights off"
)

var (
	enforced, withTLS = cluster.Security{Rights: authz.Enforce}, cluster.Security{TLS: grpcx.TLSRequire}
	guardedPair       = layout{pair.slaves, pair.file, enforced}
)

// The signed loads have JVMs of their own, which sign their requests to both servers.
var (
	signedByGRPC    = javaClient{rightsID, clients.Java, byGRPC.class}
	signedByClassic = javaClient{rightsID, clients.Classic, byClassic.class}

	signedLoads = []load{
		{signedByGRPC, "signed send64", sendTopic, send64.count, send64.command, 4 * time.Second},
		{signedByClassic, "signed classic send64", sendTopic, classicSend64.count, send64.command, 2 * time.Second},
	}
)

// protectedLoads are played on both forms, with the default of rights.mode and with off.
var protectedLoads = []load{send1, send64, classicSend1, classicSend64}

func protectedProbes() (all []probe) {
	for _, l := range protectedLoads {
		for _, form := range []string{toServices, toBroker} {
			all = append(all, l.probe(form+withModeOff), l.probe(form+withClusterKey))
		}
	}
	return all
}

func protectedRows() (all []row) {
	for _, l := range protectedLoads {
		for _, form := range []string{toServices, toBroker} {
			keyed, off := l.at(form+withClusterKey), l.at(form+withModeOff)
			all = append(all, compare(protectedID, keyed, off, perSecond, 0.95),
				compare(protectedID, keyed, off, cpuEach, 0))
		}
	}
	return all
}

// protect gives a launcher the key or the mode that the name of its server asks for.
func (v *revision) protect(l *cluster.Launcher, server string) {
	switch {
	case strings.HasSuffix(server, withClusterKey):
		v.needs(rightsPackage)
		must.Do(l.SetKeys(rights.NewKey()))
	case strings.HasSuffix(server, withModeOff):
		v.needs(rightsPackage)
		must.Do(l.Secure(cluster.Security{Rights: authz.Off}))
	case server == toGuarded:
		v.needs(rightsPackage)
		must.Do(l.Secure(enforced))
	}
}

func rightsRows() []row {
	all := []row{compare(rightsID, framesTLS, plainTLS, mbPerSecond, 0.7)}
	pairs := [][2]string{
		{putStream64 + withRights, putStream64}, {putCall1 + withRights, putCall1}, {putCall64 + withRights, putCall64},
	}
	for _, l := range signedLoads {
		pairs = append(pairs, [2]string{l.at(toGuarded), l.at(toBroker)})
	}
	for _, p := range pairs {
		all = append(all, compare(rightsID, p[0], p[1], perSecond, 0.95), compare(rightsID, p[0], p[1], cpuEach, 0))
	}
	return all
}

// addAccount lets the signed loads send.
func (s *site) addAccount(ctx context.Context) error {
	return s.group.AddAccount(ctx, &config.Account{Name: account, Rules: cluster.Grants("Pub Topic:" + sendTopic)}, secret)
}
