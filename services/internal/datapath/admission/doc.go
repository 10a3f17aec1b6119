// Package admission decides, when a send arrives, whether the queue in front of it is too long. A proxy has one Queue
// for each broker group, which both protocols share, and one for the gRPC sends that wait for the processor.
//
// A Queue only counts the work under way. It holds no send, so it cannot change their order. It has two rules:
//
//  1. A send is admitted if it would be done in its time even if no send had been refused. So a burst loses nothing
//     that the stage could have carried, and neither does a load whose average is below the capacity.
//  2. Otherwise the stage is overloaded. The queue is then kept short, so that the admitted sends are confirmed well
//     within their time, and each sender may use an equal share of it. A light sender stays below that share.
//     The overload ends when the queue runs empty. Every few seconds the queue may also grow on trial, and stays longer
//     if no send is refused then.
//
// Both rules need the stage's rate, which shows only while work waits for it. Until then everything is admitted. The
// rate is measured when the stage makes progress, so a stage that stands still, as in a failover, keeps its verdict.
// The estimate is pure (estimate.go), and Queue adds the counters and the clock.
//
// What this package does not do: it bounds no memory, and shares nothing between proxies.
package admission
