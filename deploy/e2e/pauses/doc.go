// Command pauses measures what applications notice of a restart or a fault: failed sends, and the longest pause of
// producers and of consumers.
//
// Each scene is played on three new machines with host names of their own, in a namespace. Twelve clients each of the
// classic Java, the classic Go and the gRPC Java library run with their default settings. The setups are Tandem in both
// forms, with the manual's address list or behind HAProxy, and for comparison release 5 and a real RocketMQ.
// HAProxy reads deploy/config/haproxy.cfg, so the command runs at the top of the checkout.
package main
