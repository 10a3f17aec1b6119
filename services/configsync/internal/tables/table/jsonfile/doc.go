// Package jsonfile reads and writes the four tables in RocketMQ's JSON: the pretty form of its files and the compact
// one of its remoting answers.
//
//	topics.json             {dataVersion, topicConfigTable: {topic: config}}
//	consumerOffset.json     {dataVersion, offsetTable: {topic@group: {queue: offset}}}
//	delayOffset.json        {dataVersion, offsetTable: {level: offset}}
//	subscriptionGroup.json  {dataVersion, forbiddenTable, subscriptionGroupTable: {group: config}}
//
// Both dialects are read: RocketMQ 5's, and RocketMQ 4's, which has no stateVersion and no version beside offsets.
// An unchanged table is written in the dialect in which it came. After a change the version is written with all fields,
// which a broker of version 4 ignores. Unknown fields are kept. Of an offset only the number is written: these files
// cannot hold reset epochs, so the registry keeps them.
//
// Decode returns a complete table or an error. An empty text, an incomplete one, or garbage is ErrSyntax. JSON that is
// not a table of the kind (the table is missing, a known field has another type) is ErrShape and names the field.
package jsonfile
