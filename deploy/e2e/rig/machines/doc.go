// Package machines gives a harness a network of machines with host names of their own, so that it can use the manual's
// files and the default ports as they are printed.
//
// A harness first runs itself again, by Again, in new namespaces for the network, mounts and processes. There is
// no route out of them, several runs can go side by side, and the kernel ends every process when the harness ends.
// Whatever needs a download must therefore be installed before. The harness then calls NewNetwork and adds machines.
//
// The package needs the programs ip, nsenter and mount, and either root or the right to make a user namespace. The
// machines share the clock and the table of processes, and they share all files until one of them mounts something.
package machines
