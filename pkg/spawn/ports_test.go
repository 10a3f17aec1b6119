package spawn

import (
	"errors"
	"net"
	"testing"
)

// TestPorts: rows do not overlap, begin again at the end of the range, and leave out what somebody else has.
func TestPorts(t *testing.T) {
	p := &Ports{next: highPort - 2}
	defer p.Release()
	first, err := p.Take(3)
	if err != nil || first < lowPort || first+3 > highPort {
		t.Fatal(first, err)
	}
	next := p.next
	if next != first+3 {
		t.Errorf("%d follows the row from %d", next, first)
	}
	if ln, err := net.Listen("tcp", Loopback(next)); err == nil { // else somebody else has it, which is as good
		defer ln.Close()
	}
	p.taken = []string{Loopback(next + 1)}
	if first, err = p.Take(2); err != nil || first <= next+1 {
		t.Error(first, err)
	}
}

// TestPortsAreHeld though nothing listens there yet: other searches, in other processes too, skip them.
func TestPortsAreHeld(t *testing.T) {
	one := NewPorts()
	defer one.Release()
	first, err := one.Take(3)
	if err != nil {
		t.Fatal(err)
	}
	other := &Ports{next: first}
	defer other.Release()
	second, err := other.Take(1)
	if err != nil || second >= first && second < first+3 {
		t.Errorf("ports %d to %d are held, and %d was handed out, %v", first, first+2, second, err)
	}
	held := one.held
	one.Release()
	for _, c := range held {
		if err := c.Close(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("a port is held after its release: %v", err)
		}
	}
}
