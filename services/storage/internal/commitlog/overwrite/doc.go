// Package overwrite replaces bytes inside a log so that the replacement survives a crash, and keeps the old bytes.
//
//	Save: repair/<from>-<to>-<n> ─▶ WriteIntent: tandem/repair ─▶ bytes into the log, synced ─▶ RemoveIntent
//	                                        └── a crash from here on: the next start does it again (Pending)
//
// FORMAT.md of package commitlog has the files.
//
// A file has no readers while its bytes are replaced. A reader that gets no lease meanwhile waits (Writer.Wait).
//
// What this package does not do: it decides nothing about what is right, and locks nothing against truncations and flushes.
package overwrite
