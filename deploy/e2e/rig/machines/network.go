package machines

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
)

const (
	// HarnessIP is the address at which the machines reach the harness itself.
	HarnessIP = "10.77.0.1"

	// The harness and each machine have a number, which is the last byte of their IP and hardware addresses.
	harnessNumber, lastNumber = 1, 32
)

func ipAddress(number int) string { return fmt.Sprint("10.77.0.", number) }

func hardwareAddress(number int) string { return fmt.Sprintf("02:00:00:00:00:%02x", number) }

// Network is a bridge that connects the harness and its machines.
type Network struct{ added atomic.Int32 }

// NewNetwork sets up the namespaces of an isolated process, which calls it once. It keeps two files in the folder dir.
func NewNetwork(ctx context.Context, dir string) (*Network, error) {
	if !Isolated() {
		return nil, errors.New("a network would change the real machine: use Again first")
	}
	// Nothing listens at the name server's address, so the lookup of an unknown name fails at once. The spare
	// port keeps the bridge up while all machines are cut off.
	script := `mount --make-rprivate /
		mount -n -t proc proc /proc
		printf '127.0.0.1 localhost\n%s %s\n' ` + HarnessIP + ` "$(uname -n)" >"$1/hosts"
		echo 'nameserver 127.0.0.1' >"$1/resolv.conf"
		mount -n --bind "$1/hosts" /etc/hosts
		mount -n --bind "$1/resolv.conf" /etc/resolv.conf
		ip link add lan type bridge
		ip link add spare up master lan type veth peer name spare-peer
		ip link set spare-peer up
		` + configureDevice("lan", harnessNumber)
	if err := run(exec.CommandContext(ctx, "sh", "-ec", script, "sh", dir)); err != nil {
		return nil, fmt.Errorf("set up the network: %w", err)
	}
	return &Network{}, nil
}

// configureDevice returns the script that gives a device its addresses. The device also learns all its neighbours for
// good, because an unanswered ARP request would tell a sender that a machine is cut off.
func configureDevice(device string, number int) string {
	lines := []string{
		"ip -batch - <<END",
		"link set lo up",
		fmt.Sprintf("link set %s address %s up", device, hardwareAddress(number)),
		fmt.Sprintf("address add %s/24 dev %s", ipAddress(number), device),
	}
	for n := harnessNumber; n <= lastNumber; n++ {
		lines = append(lines, fmt.Sprintf("neigh add %s lladdr %s dev %s", ipAddress(n), hardwareAddress(n), device))
	}
	return strings.Join(append(lines, "END"), "\n")
}

// Machine is a host with its own name, address, ports and mounts. It lasts as long as the harness.
type Machine struct {
	Name, IP string

	holder int    // the id of the process that keeps the machine's namespaces
	port   string // the machine's device at the bridge
}

// Add makes a machine, and enters its name in /etc/hosts. A Go program keeps that file's content for five seconds, so
// a harness should add all machines before it starts anything.
func (n *Network) Add(ctx context.Context, name string) (*Machine, error) {
	number := harnessNumber + int(n.added.Add(1))
	if number > lastNumber {
		return nil, fmt.Errorf("add the machine %s: the network has no address left", name)
	}
	holder := exec.CommandContext(context.WithoutCancel(ctx), "sleep", "infinity")
	holder.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS,
		Setpgid:    true, // so that the harness can still use the machine after Ctrl-C
	}
	if err := holder.Start(); err != nil {
		return nil, fmt.Errorf("add the machine %s: %w", name, err)
	}
	m := &Machine{Name: name, IP: ipAddress(number), holder: holder.Process.Pid, port: fmt.Sprint("port", number)}
	const connect = `ip link add "$1" type veth peer name eth0 netns "$2"
		ip link set "$1" master lan up
		echo "$3" >>/etc/hosts`
	err := run(exec.CommandContext(ctx, "sh", "-ec", connect, "sh", m.port, fmt.Sprint(m.holder), m.IP+" "+name))
	if err == nil {
		err = run(m.Command(ctx, "sh", "-ec", `hostname "$1"; `+configureDevice("eth0", number), "sh", name))
	}
	if err != nil {
		return nil, fmt.Errorf("add the machine %s: %w", name, err)
	}
	return m, nil
}

// Command is exec.CommandContext on the machine. The command's process becomes the program, so signals reach it.
func (m *Machine) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	// Entering a namespace of mounts changes the working directory, and env changes it back.
	enter := fmt.Sprintf(`exec nsenter --target %d --net --uts --mount env -C "$PWD" "$@"`, m.holder)
	return exec.CommandContext(ctx, "sh", append([]string{"-c", enter, "sh", program}, args...)...)
}

// Path returns the name by which the harness reaches a file that has this absolute name on the machine.
func (m *Machine) Path(name string) string { return fmt.Sprintf("/proc/%d/root%s", m.holder, name) }

// CutOff drops all packets from and to the machine. No sender gets an error.
func (m *Machine) CutOff(ctx context.Context) error {
	return run(exec.CommandContext(ctx, "ip", "link", "set", m.port, "nomaster"))
}

// Reconnect ends what CutOff has begun.
func (m *Machine) Reconnect(ctx context.Context) error {
	return run(exec.CommandContext(ctx, "ip", "link", "set", m.port, "master", "lan"))
}

func run(cmd *exec.Cmd) error {
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(output)))
	}
	return nil
}
