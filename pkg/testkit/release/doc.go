// Package release holds what the releases gave their users: names that programs, scripts and dashboards depend on, and
// folders that their binaries wrote.
//
// The lists in testdata have the names that the manual of the last release shows. Tests compare them with what the
// code has now: more is fine, a line that is gone is an error.
//
//	chart      values of the Helm chart: defaults, types and choices
//	metrics    names of all metrics that the sources make, also of rare ones; the test is in deploy/e2e/monitoring
//	reasons    reasons of errors
//	variables  environment variables of OpenTelemetry that count
//	NAME       of a program: commands, flags, keys with variable, type and default, exit codes, metrics with labels
//
// To add a release, at its commit:
//
//  1. Add its row to the table in release.go.
//  2. Run `make test` and `go test ./deploy/e2e/monitoring` with TANDEM_RECORD_RELEASE=1, which writes its lists.
//     Remove the lines that are no promise to users, and the metrics that a test shows only now and then.
//  3. Run `buf build --exclude-source-info -o proto/releaseN.binpb`. `make lint` compares the protos with each image.
//     Run `make tools` and `.ci/exports .bin/apidiff-* N`. `make lint` compares the names of pkg/ with each record.
//  4. Let its binaries write the folders that the tests in services/*/app/release*_test.go describe. Pack them as
//     services/{storage,ledger,broker}/app/testdata/golden/releaseN-SERVICE.tar.gz, beside a text for Stored, and
//     export its tables to services/configsync/app/testdata/releaseN. A ledger whose members change keeps their
//     addresses, which the test's nodes dial: give it the ports 1 to 5 of loopback, in a network namespace. A standby
//     likewise keeps calling the nodes that it has replaced: give those ports that no test uses, such as 2900.
//  5. Let deploy/e2e/procedures upgrade from it, and give the release before it a scene in deploy/e2e/ledgerfaults.
//     CI builds only the last release, so a procedure that needs an earlier one gets a scene of its own.
//     The scenes roll-back* and their section of UPGRADE.md go back to it. Add the release to the table on that page.
//  6. In the next commit, raise the number in pkg/version and in the chart, and give it a row in UPGRADE.md.
package release
