// Command run plays the scenarios of RocketMQ's official clients against Tandem's binaries, and compares
// proto/apache with the descriptors of the Python client. See ../README.md.
package main
