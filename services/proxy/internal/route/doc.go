// Package route knows the broker groups behind a proxy: which of them accept writes, which topics and consumer groups
// each has, and where a message goes.
//
// Entries of the tables are cached and refreshed in the background, so a send waits for no lookup, and the last known
// entry serves while config sync is away. A message without an ordering key goes to the queues in turn, and to another
// broker group if one fails. A message with a key always goes to the same queue, or fails.
//
// Polls find the master and the config sync node that leads, storages without the topic table, and listed nodes of
// another broker group, which are never used.
//
// What this package does not do: it knows no client protocol, and saves nothing.
package route
