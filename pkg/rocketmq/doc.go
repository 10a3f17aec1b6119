// Package rocketmq has what several services know of Apache RocketMQ: names of its own topics, and what a name may be.
//
//	fastjson   its dialect of JSON
//	record     the records of its commitLog
//	remoting   its classic protocol
//	shape      what a store folder of its brokers has that Tandem cannot keep
package rocketmq
