package network

import (
	"net"
	"testing"
)

// Replication uses sendfile only on a *net.TCPConn.
func TestTheSystemsConnectionsAreNotWrapped(t *testing.T) {
	var n *Network
	ln, err := n.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	dialed, err := n.Dial(t.Context(), "tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer dialed.Close()
	accepted, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	for _, conn := range []net.Conn{dialed, accepted} {
		if _, ok := conn.(*net.TCPConn); !ok {
			t.Errorf("a connection is a %T", conn)
		}
	}
}

func TestAServiceIsFoundOnlyInItsProcess(t *testing.T) {
	one, other := New(nil), New(nil)
	one.Nodes().Add("a:1", "storage")
	one.Nodes().Add("", "hidden")
	if got := one.Nodes().At("a:1"); got != "storage" {
		t.Errorf("its own process finds %v", got)
	}
	for name, got := range map[string]any{
		"another process": other.Nodes().At("a:1"), "the running program": (*Network)(nil).Nodes().At("a:1"),
		"an empty address": one.Nodes().At(""),
	} {
		if got != nil {
			t.Errorf("%s has %v", name, got)
		}
	}
}

func TestAServiceThatStopsLateLeavesItsSuccessor(t *testing.T) {
	var r Registry
	r.Add("a:1", "old")
	r.Add("a:1", "new")
	if r.Remove("a:1", "old"); r.At("a:1") != "new" {
		t.Errorf("after the old one has stopped, the registry has %v", r.At("a:1"))
	}
	if r.Remove("a:1", "new"); r.At("a:1") != nil {
		t.Errorf("after both have stopped, the registry has %v", r.At("a:1"))
	}
}
