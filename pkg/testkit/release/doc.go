// Package release holds what later commits must keep: the names that the manual of the last release shows, and the
// folders that the programs of all releases wrote. The manual is README.md, deploy/docs and pkg/client/README.md.
//
// Tests compare the lists in testdata with what the code has now. A line that is gone is an error, and a name that no
// list has may change freely.
//
//	chart      values of the Helm chart: defaults, types and choices
//	go         declarations of Go names, with the types that they need and those types' fields and constants
//	metrics    names of all metrics that the sources make, also of rare ones; the test is in deploy/e2e/monitoring
//	reasons    reasons of errors
//	variables  environment variables of OpenTelemetry that count
//	NAME       of a program: commands, flags, keys with variable, type and default, exit codes, metrics with labels
//
// To add a release, at its commit:
//
//  1. Add its row to the table in release.go.
//  2. Run `make test` and `go test ./deploy/e2e/monitoring` with TANDEM_RECORD_RELEASE=1, which adds all names of the
//     code to the lists. Of the new lines, keep only those that the manual shows, and no metric that a test sees only
//     now and then. Remove the lines that the manual no longer shows.
//  3. Replace the image in proto/ by `buf build --exclude-source-info -o proto/releaseN.binpb`, and name it in the
//     Makefile, whose target lint compares the protos with it. To free a method or a field that the manual does not
//     show and the release never uses, build the image from the release's protos without it.
//  4. Let its binaries write the folders that the files release*_test.go describe. Pack them as
//     services/{storage,ledger,broker}/app/testdata/golden/releaseN-SERVICE.tar.gz, beside a text for Stored, and
//     export its tables to services/configsync/app/testdata/releaseN. A ledger whose members change keeps their
//     addresses, which the test's nodes dial: give it the ports 1 to 5 of loopback, in a network namespace. A standby
//     likewise keeps calling the nodes that it has replaced: give those ports that no test uses, such as 2900.
//  5. Let the scenes of deploy/e2e upgrade from it and go back to it, in place of the release before it. Rewrite
//     UPGRADE.md for it, and delete the code that only the release before it needed, except for readers of stored data.
//  6. In the next commit, raise the number in pkg/version and in the chart.
package release
