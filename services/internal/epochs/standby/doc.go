// Package standby has what the storage, config sync and the broker share about the key that names a group's standby.
//
// What this package does not do: it does not decide which site serves. The storage does.
package standby
