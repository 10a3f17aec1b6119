// Package intest runs a service within the process of an application's test, for brokertest and ledgertest.
//
// What this package does not do: it starts no second process, and injects no fault.
package intest
