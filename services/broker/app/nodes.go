package app

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/network"
)

// node is an entry of nodes: where the others reach a storage.
type node struct {
	host     string
	port     int
	listenOn string // the host of its listeners; empty: all interfaces
}

// parseNodes reads the list. shifts are where the ports of a node lie, counted from its storage's port.
func parseNodes(entries []string, shifts []int) ([]node, error) {
	var all []node
	for i, entry := range entries {
		key := fmt.Sprintf("nodes[%d]", i)
		n, err := parseNode(key, entry)
		switch {
		case err != nil:
			return nil, err
		case n.everywhere():
			return nil, errdefs.Invalid(key, "%q names no machine", entry).WithRemedy("write the name that the others reach it by")
		}
		for _, before := range all {
			if apart := max(n.port-before.port, before.port-n.port); sameName(n.host, before.host) && collide(apart, shifts) {
				return nil, errdefs.Invalid(key, "%s would have a port of %s", n.address(0), before.address(0)).
					WithRemedy("name each node once; on one machine use 10911, 10931, 10951")
			}
		}
		all = append(all, n)
	}
	return all, nil
}

// collide reports whether two nodes of a machine, whose storages' ports are that far apart, would share a port.
func collide(apart int, shifts []int) bool {
	return slices.ContainsFunc(shifts, func(shift int) bool { return slices.Contains(shifts, shift+apart) })
}

// parseNode reads host or host:port.
func parseNode(key, entry string) (node, error) {
	n := node{host: strings.Trim(entry, "[]"), port: storagePort}
	if host, port, err := net.SplitHostPort(entry); err == nil {
		n.host = host
		if n.port, err = strconv.Atoi(port); err != nil || n.port+toProxy < 1 || n.port+toConfigSync > math.MaxUint16 {
			return n, errdefs.Invalid(key, "%q has no port within %d and %d", entry, 1-toProxy, math.MaxUint16-toConfigSync).
				WithRemedy("the node's other ports follow from this one")
		}
	}
	switch _, err := netip.ParseAddr(n.host); {
	case err != nil && strings.ContainsAny(n.host, ":/;,=@#'\" \t"):
		return n, errdefs.Invalid(key, "%q is neither host nor host:port", entry).
			WithRemedy("write a list: [mq-0, mq-1, mq-2] in YAML, else mq-0,mq-1,mq-2")
	case isLoopback(n.host):
		n.listenOn = n.host
	}
	return n, nil
}

func isLoopback(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return ip.IsLoopback() || strings.EqualFold(host, "localhost")
}

func (n node) everywhere() bool {
	ip, _ := netip.ParseAddr(n.host)
	return n.host == "" || ip.IsUnspecified()
}

// address returns the node's address with the storage's port plus shift.
func (n node) address(shift int) string { return net.JoinHostPort(n.host, strconv.Itoa(n.port+shift)) }

func (n node) listen(shift int) string { return node{host: n.listenOn, port: n.port}.address(shift) }

// debugAddress is on loopback.
func (n node) debugAddress() string {
	debug := node{host: "127.0.0.1", port: n.port}
	if isLoopback(n.listenOn) { // nodes at 127.0.0.1, 127.0.0.2, ... have the same ports
		debug.host = n.listenOn
	}
	return debug.address(toDebug)
}

// reaching returns the address by which others reach a listener of the node.
func (n node) reaching(listen string) string {
	host, port, _ := net.SplitHostPort(listen)
	if (node{host: host}).everywhere() {
		return net.JoinHostPort(n.host, port)
	}
	return listen
}

// machine is what a node recognizes itself by. No name is looked up: that may fail or change while a group starts.
type machine struct {
	name      string
	addresses []netip.Addr
	home      string // the user's folder
	exists    func(path string) bool
}

// thisMachine leaves out what the system does not tell; a node that then finds no entry asks for -node.
func thisMachine() (m machine) {
	m.name, _ = os.Hostname()
	m.exists = func(path string) bool {
		_, err := os.Stat(path)
		return !errors.Is(err, os.ErrNotExist) // A folder that cannot be read must be reported, not replaced.
	}
	m.home = os.Getenv("HOME")
	if u, err := user.Current(); err == nil && m.home == "" { // as under systemd
		m.home = u.HomeDir
	}
	for _, prefix := range network.InterfaceAddresses() {
		m.addresses = append(m.addresses, prefix.Addr())
	}
	return m
}

// is reports whether host is an address or the name of m.
func (m machine) is(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.IsLoopback() || slices.Contains(m.addresses, ip)
	}
	return sameName(host, "localhost") || sameName(host, m.name)
}

// sameName reports whether two hosts are one address, or names that differ only in case or in how much of the domain
// they have.
func sameName(a, b string) bool {
	one, _ := netip.ParseAddr(a)
	other, _ := netip.ParseAddr(b)
	if one.IsValid() || other.IsValid() {
		return one.Unmap() == other.Unmap()
	}
	a, b = strings.ToLower(strings.TrimSuffix(a, "."))+".", strings.ToLower(strings.TrimSuffix(b, "."))+"."
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}

// findSelf returns the place of the one node that is chosen, or else is on machine m.
func findSelf(nodes []node, chosen string, m machine) (int, error) {
	matches := func(n node) bool { return m.is(n.host) }
	what := fmt.Sprintf("this machine (%s)", m.name)
	if place, err := strconv.Atoi(chosen); err == nil {
		if place < 0 || place >= len(nodes) {
			return 0, errdefs.Invalid("node", "%d is not within 0 and %d, the places in nodes", place, len(nodes)-1)
		}
		return place, nil
	} else if chosen != "" {
		what = strconv.Quote(chosen)
		host, port, err := net.SplitHostPort(chosen)
		if err != nil {
			host = strings.Trim(chosen, "[]")
		}
		matches = func(n node) bool { return sameName(n.host, host) && (err != nil || port == strconv.Itoa(n.port)) }
	}
	var found []node
	for _, n := range nodes {
		if matches(n) {
			found = append(found, n)
		}
	}
	const remedy = "say which node this is: -node ENTRY, or -node PLACE counted from 0"
	switch len(found) {
	case 1:
		return slices.Index(nodes, found[0]), nil
	case 0:
		return 0, errdefs.Invalid("nodes", "%s is none of %v", what, addresses(nodes, "", 0)).WithRemedy(remedy)
	default:
		return 0, errdefs.Invalid("nodes", "%s is each of %v", what, addresses(found, "", 0)).WithRemedy(remedy)
	}
}
