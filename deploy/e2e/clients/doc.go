// Package clients installs RocketMQ's official gRPC clients, unmodified and pinned, with the programs that run the
// scenarios on them (folder programs). Command clients/run plays these against Tandem. Steady is a pair of
// applications for harnesses that keep an account of messages through faults. Loads makes the loads of measurements.
//
// Maven, pip, npm, Cargo and Go install into $TANDEM_CLIENTS, by default tandem/clients in the user's cache folder.
// A client is installed again when its program has changed.
//
// What this package does not do: it starts no server and judges no result.
package clients
