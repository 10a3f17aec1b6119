// Package parents says in which other archives a restored group has its older messages, and keeps them there (rule 9
// of package archive). FORMAT.md describes the list.
//
//  1. A restore leaves the list in the folder ([File]). It changes nothing in any bucket. No node starts on such a
//     folder without archive.url, as its consumers would skip the parents' messages.
//  2. A node that has the file copies it into the group's own archive, unless that has a list ([Finder.Publish]). A
//     master does so before it writes its epoch. Later restores read it there. Each node also keeps it in its
//     [Memory], so that it outlasts the loss of the bucket.
//  3. The master pins each parent's range, and renews the pins ([Finder.Pin]). A pin lapses without that, so a
//     forgotten drill holds nothing for ever.
//  4. An operator ends all this with [Unpin], which writes an empty list. The newest list counts, even over the file.
//
// A parent is looked for in the group's own bucket first, and only then at its noted address. So the address that a
// restore has used need not work on the nodes, and a parent's objects can be copied to the group's bucket.
//
// What this package does not do: it reads no message, and does not decide when a pin is due.
package parents
