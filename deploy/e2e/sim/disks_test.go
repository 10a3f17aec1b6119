package sim

import (
	"context"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client"
)

// The case of a hanging disk is played only on the runtime of package replay.
func TestTheStatusNamesADiskThatTakesNoPuts(t *testing.T) {
	faults := map[string]func(*world.Service) func(){"DISK_FULL": (*world.Service).Fill}
	if replay.Available() {
		faults["DISK_STALLED"] = (*world.Service).HangDisk
	}
	for reason, harm := range faults {
		t.Run(reason, func(t *testing.T) {
			onStage(t, "async", world.Brokers, func(s *stage) {
				s.check(topicChange.make(s))
				producer := s.storage.Producer(client.ProducerOptions{})
				puts := func() bool {
					ctx, cancel := context.WithTimeout(s.t.Context(), probeTimeout)
					defer cancel()
					result, _ := producer.Put(ctx, &client.Message{Topic: "orders", Body: make([]byte, 8<<10)})
					return result.GetStatus() == client.StatusOK
				}
				s.await("a put works", puts)
				mend := harm(s.master.Services[0])
				s.await("a put fails", func() bool { return !puts() })
				s.await("the status names "+reason, func() bool {
					status := s.cluster.Status(s.t.Context())
					return !status.Healthy() && strings.Contains(problemsOf(status), reason)
				})
				mend()
				s.await("a put works again", puts)
				s.awaitHealth()
			})
		})
	}
}
