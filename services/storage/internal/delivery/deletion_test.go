package delivery

import (
	"encoding/hex"
	"errors"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	halfProperties = "TRAN_MSG=true PGROUP=" + rigGroup
	retryTopic     = "%RETRY%billing"
)

// send stores a message with properties such as "A=1 B=2", and waits until it is in its queue.
func (r *rig) send(topic, body, properties string) store.Result {
	m := &store.Message{Topic: topic, Body: []byte(body)}
	for pair := range strings.FieldsSeq(properties) {
		name, value, _ := strings.Cut(pair, "=")
		m.Properties = record.AppendProperty(m.Properties, name, value)
	}
	defer synctest.Wait()
	return r.put(m)
}

func (r *rig) deleteTopic(topic string) {
	_, err := r.store.RecordDeletion(r.t.Context(), topic)
	r.must(err)
	synctest.Wait()
}

func (r *rig) endTransaction(half store.Result, commit bool) error {
	defer synctest.Wait()
	_, err := r.service.End(r.t.Context(), endingOf(half, commit))
	return err
}

func endingOf(half store.Result, commit bool) Ending {
	return Ending{
		Offset: &half.Offset, MessageID: half.MessageID, Group: rigGroup, Commit: commit,
		May: func(string) error { return nil },
	}
}

// wantBodies reads queue 0 of a topic from its start.
func (r *rig) wantBodies(topic string, skipDeleted bool, want ...string) {
	r.t.Helper()
	result, err := r.store.Get(r.t.Context(), &store.Get{
		Topic: topic, MaxMessages: 32, MaxBytes: math.MaxInt32, MaxFirstBytes: math.MaxInt32, SkipDeleted: skipDeleted,
	})
	r.must(err)
	var got []string
	for i := range result.Records {
		got = append(got, string(result.Records[i].View.Body))
	}
	if !slices.Equal(got, want) || result.Next != result.Max {
		r.t.Errorf("%s has %q, want %q; the read ends at %d of %d", topic, got, want, result.Next, result.Max)
	}
}

func (r *rig) wantFate(of store.Result, want Fate) {
	r.t.Helper()
	stored, err := r.store.GetByOffset(of.Offset, 0)
	r.must(err)
	if got, err := r.service.FateOf(r.t.Context(), &stored.View); got != want || err != nil {
		r.t.Errorf("the fate of %q is %d, want %d; error: %v", stored.View.Body, got, want, err)
	}
}

func TestNothingOfADeletedTopicComesBack(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.send(plainTopic, "old", "")
			timed := r.send(plainTopic, "timed", "TIMER_DELAY_SEC=5")
			r.send(plainTopic, "level", "DELAY=2")
			r.send(plainTopic, "undecided", halfProperties)
			half := r.send(plainTopic, "committed late", halfProperties)
			r.send(retryTopic, "due retry", "RETRY_TOPIC="+plainTopic)
			r.send(retryTopic, "waiting retry", "DELAY=2 RETRY_TOPIC="+plainTopic)
			r.send(retryTopic, "other retry", "DELAY=2 RETRY_TOPIC=Other")
			if r.deleteTopic(plainTopic); restarts {
				r.stop()
				r.start()
			}
			r.wantBodies(plainTopic, true)
			r.wantFate(timed, FateTopicDeleted)
			if err := r.endTransaction(half, true); !errors.Is(err, ErrEnded) {
				t.Errorf("the commit returns %v", err)
			}
			r.send(plainTopic, "new", "TIMER_DELAY_SEC=5")
			<-time.After(time.Minute)
			synctest.Wait()
			r.wantBodies(plainTopic, true, "new")
			r.wantBodies(plainTopic, false, "old", "new")
			r.wantBodies(retryTopic, false, "other retry")
			if st := r.service.Status(); st.Levels+st.Timers+st.Halves != 0 {
				t.Errorf("messages still wait: %+v", st)
			}
		})
	}
}

func TestATruncationUndoesADeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.send(plainTopic, "old", "")
		r.deleteTopic("Other")
		end := r.log.End()
		r.deleteTopic(plainTopic)
		r.wantBodies(plainTopic, true)
		r.truncate(end)
		r.deleteTopic("Another") // It takes the queue offset of the lost record.
		r.wantBodies(plainTopic, true, "old")
	})
}

func TestTheRecordOfADeletionIsAsDocumented(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.send(plainTopic, "old", "")
		at := r.log.End()
		r.deleteTopic(plainTopic)
		stored, err := r.store.GetByOffset(at, 0)
		r.must(err)
		page, err := os.ReadFile("../store/FORMAT.md")
		r.must(err)
		if got := hex.EncodeToString(stored.Bytes); !strings.Contains(strings.Join(strings.Fields(string(page)), ""), got) {
			t.Errorf("FORMAT.md lacks the record %s", got)
		}
	})
}

func TestTheFateOfAWaitingMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		for commit, want := range map[bool]Fate{true: FateCommitted, false: FateRolledBack} {
			half := r.send(plainTopic, "half", halfProperties)
			r.wantFate(half, FateOpen)
			r.must(r.endTransaction(half, commit))
			r.wantFate(half, want)
		}
		r.wantFate(r.send(plainTopic, "plain", ""), FateUnknown)
		timed, level := r.send(plainTopic, "timed", "TIMER_DELAY_SEC=5"), r.send(plainTopic, "level", "DELAY=2")
		taken := r.send(plainTopic, "recalled", "TIMER_DELAY_SEC=5")
		r.wantFate(timed, FateDelayed)
		r.wantFate(level, FateDelayed)
		_, err := r.service.Recall(t.Context(), plainTopic, taken.Ticket.Handle())
		r.must(err)
		<-time.After(time.Minute)
		synctest.Wait()
		r.wantFate(timed, FateDelivered)
		r.wantFate(level, FateDelivered)
		r.wantFate(taken, FateRecalled)
	})
}
