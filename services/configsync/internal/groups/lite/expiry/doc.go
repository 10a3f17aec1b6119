// Package expiry removes the lite topics that have been idle for their parent's lite.topic.expiration, and the lite
// topics of a deleted parent. FORMAT.md has the steps, and why each crash, race and failover between them is safe.
//
//	Expirer.RunRound --judges--> storage: a record in the log --watch--> Expirer.ApplyUpTo: offsets and state go
//
// What this package does not do: it keeps no subscription and starts no goroutine. The leading coordinator calls it.
package expiry
