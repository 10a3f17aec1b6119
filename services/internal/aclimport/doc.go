// Package aclimport reads RocketMQ's accounts: the plain_acl.yml of RocketMQ 4, the users and policies of a running
// RocketMQ 5 broker, and the credentials in a tools.yml. The rules that it returns decide as RocketMQ did, and each
// difference is a note. What has two readings is refused with its line. No error or note has a secret in it.
//
// What this package does not do: it changes nothing, and makes no call to Tandem.
package aclimport
