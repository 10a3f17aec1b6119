// Package restore makes a node's folder of an archive, says what an archive can restore, and verifies it.
//
// [Run] needs nothing but the bucket, and changes nothing in it. It either makes a folder with all that the archive has
// up to the chosen time, or fails with the cause and the last good time. Each byte is checked before it is written.
// It reads three parts or tails at a time, which takes about 200 MiB (see package object).
//
// A record that was damaged before its upload is taken from another object that has it. [Choose] is the only function
// that writes to the bucket.
//
// # An interrupted restore
//
// The file restore.unfinished is made first and removed last, and no node starts on a folder that has it. It names the
// log, the epoch, and the range of the log that is on the disk. Those bytes are the same for every point of that
// history, so the next restore keeps them, even if the archive has grown or another time is chosen.
//
// # Accounts
//
// The accounts keep their version. Processes of other broker groups that have a newer one then keep it and report it,
// so that a restore does not bring revoked rights back unnoticed.
//
// What this package does not do: it writes no pin. It leaves the list of the folder's parents, and the restored group
// pins them (package parents).
package restore
