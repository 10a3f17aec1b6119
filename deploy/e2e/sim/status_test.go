package sim

import (
	"context"
	"strings"
	"testing"
	"time"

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

func TestTheStatusNamesASlaveThatConfirmsNothing(t *testing.T) {
	onStage(t, "sync", world.Services, func(s *stage) {
		s.check(topicChange.make(s))
		producer, message := s.storage.Producer(client.ProducerOptions{}), &client.Message{Topic: "orders", Body: []byte{1}}
		s.await("a put works", func() bool {
			result, _ := producer.Put(s.t.Context(), message)
			return result.GetStatus() == client.StatusOK
		})
		heal := s.slaves[0].Host.Cut(s.master.Host)
		if result, _ := producer.Put(s.t.Context(), message); result.GetStatus() == client.StatusOK {
			s.t.Fatal("a put is confirmed without the slave")
		}
		time.Sleep(3 * time.Second)
		if problems := problemsOf(s.cluster.Status(s.t.Context())); !strings.Contains(problems, "NO_PROGRESS") {
			s.t.Errorf("the status says: %s", problems)
		}
		heal()
		s.awaitHealth()
	})
}
