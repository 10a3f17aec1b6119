// Package protofile keeps one protobuf message in a small file, with the checksum and the backup of
// durable.WriteChecked.
package protofile
