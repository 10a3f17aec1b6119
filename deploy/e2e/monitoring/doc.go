// Package monitoring tries the rules and dashboards of deploy/monitoring in a real Prometheus: `make monitoring`.
//
//   - `healthy`: a group of three brokers, one of separate services and a ledger, under light load for 16 scaled
//     minutes. Must hold: no alert fires. Each query of the dashboards returns data, for all groups and for each one.
//   - `rolling`: each of their nodes is stopped for 45 scaled seconds, in turn. Must hold: no alert fires.
//   - `outage`: they lose a master, a whole broker group and the ledger's majority, and then all targets. Must hold:
//     each alert for that fires.
//   - `slave`, `masters`, `configsync`, `tables`, `disk`, `retention`, `damage`, `consumers`, `ledger`, `witness`,
//     `dedup`, `archive`, `certificate`, `standby`, `overload`: each has a small cluster without an alert, which
//     then suffers its faults (deploy/e2e/monitoring/scenes.go). Must hold: the same.
//
// The faults of the small clusters all happen at the same time. An alert that no scene tries, a rule that fails to
// evaluate, and a metric that the manual lacks are errors too.
//
// Prometheus 2.34 first loads the rules (deploy/docs/guides/monitor.md#alerts) as they are; `promtool` checks them
// too where it is installed. Then all their times, the limits of ages and the scrape interval are divided by 15. Each
// cluster has a namespace of its own in that one Prometheus.
//
// What this suite does not do: it runs no Grafana and no Alertmanager.
package monitoring
