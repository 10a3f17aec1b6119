// Package controlstream is the control stream between an upstream and its slave after the first answer. StreamProgress is the upstream's side: it
// sends the end of the log, Readable, and at last why the link ends. Apply is the slave's side and raises the slave's Readable. Raise
// does that on a master.
//
// What this package does not do: it admits no slave and ends no link (package mastership does).
package controlstream
