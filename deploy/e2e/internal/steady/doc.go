// Package steady runs the steady clients of package clients, tells them what to send, and reads their history.
//
//	load := steady.NewLoad(dir, "history")
//	defer load.Stop()
//	for name, program := range clients.Steady(ctx, dir) {
//		load.Feed(ctx, load.Start(ctx, name, program, address, groups...), interval, "normal", "fifo")
//	}
//	... the scene ...
//	findings := load.Audit(ctx, patience, groups...)
//	sends := judge.Total(load.Producers(began, ended))
//
// Its functions fail as package must does.
//
// What this package does not do: it creates no topic and no group, and package judge has the rules.
package steady
