// Package bench puts load on running storages or a ledger, and measures rates and latencies. It prints nothing.
package bench
