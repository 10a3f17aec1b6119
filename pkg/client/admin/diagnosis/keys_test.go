package diagnosis

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
)

func TestARemedyNamesTheKeysOfTheNodesOwnFile(t *testing.T) {
	const remedy = "ha.required of ha.peers; set maxLogSize or fileReservedTime, not storage.ha.failover"
	for inBroker, want := range map[bool]string{
		false: remedy,
		true:  "storage.ha.required of `nodes`; set storage.maxLogSize or fileReservedTime, not storage.ha.failover",
	} {
		s := &client.NodeStatus{Reason: "NOT_ENOUGH_NODES", Remedy: remedy, InBroker: inBroker}
		if got := Examine(Storage{Status: s}, time.Now()).Role[0].Remedy; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
