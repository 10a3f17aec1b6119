// Command overlay writes the changed runtime of package replay into a folder, and prints the flag that builds with it:
//
//	go test -c $(go run ./deploy/e2e/sim/replay/overlay bin/overlay) ./deploy/e2e/sim
//
// It runs at the top of the repository, and leaves the installed Go as it is. The changes fit one version of Go. With
// another, the command says so and prints no flag, so that the simulation is built on the unchanged runtime.
package main
