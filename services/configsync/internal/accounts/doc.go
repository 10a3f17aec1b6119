// Package accounts serves RightsService, and makes the versions of the rights document where this node leads the home,
// which is the broker group that keeps the accounts. Package follow carries them to all processes. The format is in
// pkg/rights/FORMAT.md.
//
// With n nodes in the home, of which a put needs k slaves:
//
//   - A change is saved, then shown, and answered when package replica has confirmed it, which takes k peers.
//   - A new leader first has its peers promise its epoch and takes their newest copy. It needs the copies of n-k nodes,
//     so one of them has every confirmed change. It then makes a version of its own epoch, which no unconfirmed change
//     of an earlier leader can replace.
//   - The first account makes the document and its id. That needs an answer from every peer, and no sign that there was
//     a document before: a damaged file, or a process that has one. Until then processes get an empty document without
//     an id, which any other replaces.
//   - A leader that finds a document of another home, or a process with a newer version, takes no changes. An import
//     ends that, so an operator decides which accounts hold.
//
// The master of a pair with a witness has k = 0 while it confirms puts alone. Its peer then takes the changes as soon
// as it is back.
//
// What this package does not do: it decides no request of a client. Package rights does, through the guard.
package accounts
