package cli

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// needsNodesError says that the nodes run, and that this machine reaches only their proxy.
type needsNodesError struct {
	node  string // the address of one storage
	cause error  // why that storage has not answered
}

func (e *needsNodesError) Error() string {
	return "this command needs the nodes, but this machine reaches only the proxy"
}

func (e *needsNodesError) Unwrap() error { return e.cause }

// isUnanswered reports whether a call has failed because its address is dead, or cannot serve at present.
func isUnanswered(err error) bool {
	class := errdefs.ClassOf(err)
	return class == errdefs.Unavailable || class == errdefs.DeadlineExceeded || class == errdefs.Canceled
}

// describeAny returns as soon as one of the addresses answers or refuses. If none does, it returns the error of the
// first address.
func (a *app) describeAny(
	ctx context.Context, addresses []string, wait time.Duration,
) (*clusterv1.DescribeResponse, error) {
	conns, err := a.connections()
	if err != nil {
		return nil, err
	}
	defer func() { _ = conns.Close() }() // Nothing is under way any more.
	a.awaitNames(ctx, addresses...)
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	answers, errs := make([]*clusterv1.DescribeResponse, len(addresses)), make([]error, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			conn, err := conns.Get(address)
			if err == nil {
				req := &clusterv1.DescribeRequest{ByDigest: true, OnlyDigests: true} // Only a proxy's own report is needed.
				answers[i], err = clusterv1.NewDiscoveryServiceClient(conn).Describe(ctx, req)
			}
			if errs[i] = err; !isUnanswered(err) {
				cancel()
			}
		})
	}
	asking.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return !isUnanswered(err) }); i >= 0 {
		return answers[i], errs[i]
	}
	return nil, cmp.Or(errs...)
}

// checkNodesInReach returns a *needsNodesError if no node answers although a proxy reaches a master. Nodes that are
// down are left to the command, which may wait for them.
func (a *app) checkNodesInReach(ctx context.Context, l admin.Layout) error {
	if len(l.Proxies) == 0 {
		return nil
	}
	addresses := nodeAddresses(l)
	_, cause := a.describeAny(ctx, addresses, a.timeout)
	if !isUnanswered(cause) {
		return nil
	}
	said, _ := a.describeAny(ctx, l.Proxies, a.timeout) // Without an answer, nothing shows that the nodes run.
	for _, proxy := range said.GetProxies() {
		if slices.ContainsFunc(proxy.GetRoutes(), (*clusterv1.Route).GetHasMaster) {
			return &needsNodesError{node: addresses[0], cause: cause}
		}
	}
	return nil
}

func nodeAddresses(l admin.Layout) (all []string) {
	for _, b := range l.Brokers {
		all = slices.Concat(all, b.Storages, b.ConfigSyncs)
	}
	return all
}

// namedNodeError takes the result of a command that names its node. If that node is behind the user's proxy and out of
// reach, it says so. Otherwise it returns err.
func (a *app) namedNodeError(ctx context.Context, node string, err error) error {
	if a.target.variable == "" || errdefs.ReasonOf(err) != grpcx.ReasonUnreachable {
		return err
	}
	l, _ := admin.Discover(ctx, a.target.addresses, a.clusterOptions()) // After a failure, the layout has no node.
	if !slices.Contains(nodeAddresses(l), node) {
		return err
	}
	return cmp.Or(a.checkNodesInReach(ctx, l), err)
}

// tellNeedsNodes writes the error, and the command line that works beside a node.
func (a *app) tellNeedsNodes(e *needsNodesError) {
	why, _ := explain(e.cause)
	say(a.errOut, wrap("tandemctl: ", e.Error()+": "+why, lineWidth(a.errOut)))
	if _, remedy := admin.Unreached(e.cause); remedy != "" && (a.tls.Enable || a.tls.CAFile != "") {
		a.advise(flagWords.Replace(remedy)) // The nodes may have another certificate than the proxy.
	}
	a.advise("Run it on a node's machine, or in its container with `docker compose exec` or `kubectl exec`. " +
		"It then uses the files and credentials there:")
	for _, prefix := range execPrefixes(e.node) {
		sayf(a.errOut, "       %s %s\n", prefix, withoutConnectionFlags(a.args))
	}
}

// execPrefixes returns the ways to start tandemctl in the container of a storage. The address shows whether that
// belongs to the Helm chart or to the compose file.
func execPrefixes(storage string) []string {
	host, _, _ := net.SplitHostPort(storage) // It was dialled.
	switch labels := strings.Split(host, "."); {
	case len(labels) > 3 && labels[3] == "svc": // POD.SERVICE.NAMESPACE.svc
		pod, namespace := errdefs.ShellWord(labels[0]), errdefs.ShellWord(labels[2])
		return []string{fmt.Sprintf("kubectl exec -i -n %s %s -- tandemctl --cluster", namespace, pod)}
	case slices.Contains([]string{"master", "slave1", "slave2"}, host):
		return []string{"docker compose -p tandem exec " + host + " tandemctl"}
	}
	return []string{
		"docker exec -i CONTAINER tandemctl --cluster", "docker compose exec SERVICE tandemctl --cluster",
		"kubectl exec -i POD -- tandemctl --cluster",
	}
}

// connectionFlags describe the way from this machine to the cluster. The value says whether a flag takes an argument.
var connectionFlags = map[string]bool{
	"--addr": true, "--context": true, "--key-file": true,
	"--tls": false, "--tls-ca": true, "--tls-cert": true, "--tls-key": true, "--tls-server-name": true,
}

// withoutConnectionFlags returns arguments as a line for a shell, without connectionFlags.
func withoutConnectionFlags(args []string) string {
	var kept []string
	for i := 0; i < len(args); i++ {
		name, _, hasValue := strings.Cut(args[i], "=")
		if takesValue, found := connectionFlags[name]; !found || slices.Contains(kept, "--") {
			kept = append(kept, errdefs.ShellWord(args[i]))
		} else if takesValue && !hasValue {
			i++
		}
	}
	return strings.Join(kept, " ")
}
