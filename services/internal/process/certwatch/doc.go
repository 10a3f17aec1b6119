// Package certwatch reports the certificates of a process from 30 days before they expire: in the log, in a metric,
// and for the status of the process. Open connections outlast an expiry, so nothing else shows it before a restart.
//
// It reads the files every second. Like a TLS port, it keeps to the last usable files while the new ones are
// refused, and it reports why they are.
//
// What this package does not do: it does not know the certificates that other programs present.
package certwatch
