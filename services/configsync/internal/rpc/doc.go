// Package rpc has the gRPC services for the tables and for discovery: ConfigSyncService, TopicService,
// SubscriptionGroupService, ConfigAdminService, DiscoveryService and ProxyRegistryService. OffsetService is in the
// child package offset. The packages coordinator and accounts have their own gRPC services.
//
// A handler checks the request field by field, asks the role where it changes something, calls the owner of the data (registry) and
// translates the answer. It returns errdefs errors; the interceptors of pkg/grpcx make codes and details of them. No reply exceeds
// 4 MiB: lists have pages, tables are streamed.
//
// Only a writable master takes changes. Every node answers reads from its own tables. The exception is a node that is about to lead: it
// answers none, as it may lack offsets that were committed elsewhere.
//
// RocketMQ's names: AdminBrokerProcessor#getAllTopicConfig and its like are Fetch, updateAndCreateTopic CreateTopic and UpdateTopic,
// ConsumerManageProcessor#updateConsumerOffset Commit, resetOffset Reset.
//
// What this package does not do: it merges nothing and keeps no state between calls.
package rpc
