package kubernetes

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

// confirmAndConsume stands for a steady client. Its name is $0, and it takes the arguments of a real client.
const confirmAndConsume = `history=$2; shift 2
while read -r topic stream number _; do
	now=$(date +%s%3N)
	for group in "$@"; do
		case $group in *:$topic:\*) echo "$now $0 consumed ${group%%:*} $stream $number" ;; esac
	done
	echo "$now $0 sent - $stream $number"
done >>"$history"`

// The load is tested here because CI has no cluster of Kubernetes.
func TestEachClientServesAllTopicsAndGroups(t *testing.T) {
	s := &story{Run: &rig.Run{}, load: steady.NewLoad(t.TempDir(), "history"), endpoint: "endpoint"}
	defer s.load.Stop()
	s.startClients(t.Context(), map[string][]string{
		"java": {"sh", "-c", confirmAndConsume, "java"}, "python": {"sh", "-c", confirmAndConsume, "python"},
	})
	began := time.Now()
	if err := must.Try(func() { s.audit(t.Context(), "start", began) }); err != nil {
		t.Fatal(err)
	}
	if members := s.load.Consumers(began, time.Now()); len(members) != 2*len(consumerGroups) {
		t.Errorf("the members are %+v", members)
	}
}
