package classic

import "testing"

func TestOnlyARunningGoProducerKeepsItsRouteAtAnIsolatedProxy(t *testing.T) {
	var running, starting goRoutes
	if running.keepsOld("orders", false) || !running.keepsOld("orders", true) {
		t.Error("a running producer must be refused during the isolation, and only then")
	}
	if starting.keepsOld("orders", true) {
		t.Error("a client that starts is refused")
	}
	if running.keepsOld("%RETRY%billing", true) || running.keepsOld("orders", true) {
		t.Error("a consumer is refused")
	}
}
