// Package rig plays end-to-end scenes as Go tests.
//
// A suite is a package below deploy/e2e. Its scenes_test.go has a test for each scene, and the suite's own flags:
//
//	func TestMain(m *testing.M) { rig.Main(m) }
//
//	func TestKillMaster(t *testing.T) { // has the subtests services, broker and mixed; rig.Play has none
//		rig.PlayForms(t, func(ctx context.Context, r *rig.Run) {
//			rig.Need("java", "mvn")
//			c := must.Get(r.Launcher().Start(ctx, 3))
//			r.Say("killing the master")
//			began := time.Now()
//			must.Do(c.KillMaster(ctx, 0))
//			r.Within("the next master", time.Since(began), 6*time.Second+rig.Flags.Slack)
//		})
//	}
//
// Like benchmarks, scenes are played only on request, so that go test ./... stays quick:
//
//	go test ./deploy/e2e/failover -v -run Kill/broker
//
// A make target turns SCENES=kill-master,pause into such a -run. It first lists the scenes with -dry, which fails at a
// name that matches none. The second line is for scenes that are subtests of one test:
//
//	$(call play,failover,$(call tests,$(SCENES)),-form $(FORM))
//	$(call play,procedures,$(call subtests,Procedure,$(SCENES)),-parallel 3)
//
// Rules for a scene:
//
//   - All work happens inside Play, because the code around it also runs when scenes are listed or skipped. Plays do
//     not nest. What several scenes need, such as installed clients or a server, comes from Shared.
//   - Scenes that may run side by side call t.Parallel before Play.
//   - The working directory is the root of the repository, also for the suite's other tests.
//   - The context ends at Ctrl-C, and shortly before the timeout of go test. Then, as after any scene, launchers are
//     closed and the steps of Run.Cleanup run. If the test process dies, the kernel kills what pkg/spawn has started.
//   - A failed scene keeps its folder, Run.Root, and names it.
//   - A missing tool or privilege skips a scene. With TANDEM_TEST_STRICT=1, as in make ci, it fails the scene.
//   - A suite that runs itself again, as with machines.Again, handles that in TestMain before it calls Main.
//
// The rig also has loads (Load, Puts, LedgerLoad), and the table of figures and their goals (Report). Its packages
// start Tandem's nodes (cluster) and RocketMQ's (rocketmq), cause faults (faults), make machines in namespaces
// (machines), and limit their resources (cgroup).
package rig
