package console

import (
	"context"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestGoingBackRepeatsNothing(t *testing.T) {
	d := newDesk(t)
	yes := d.post("/send", "step=review&topic=t&body=once", 200, ">Send<")
	asked := d.shown
	d.post("/send", yes, 200, "The message is sent.")
	d.get(d.shown, "The message is sent.")
	d.get(asked, "You have confirmed this already.", "Show the result")
	if n := d.storage.Calls("Put"); n != 1 {
		t.Errorf("%d messages were sent", n)
	}
	for _, lost := range []string{"/send?answer=expired", strings.Replace(asked, "/send", "/reset", 1)} {
		if w := call(d.h, "GET", lost, ""); w.Code != 303 || strings.Contains(w.Header().Get("Location"), "answer") {
			t.Errorf("%s: %d %v", lost, w.Code, w.Header())
		}
	}
}

func TestADeletionHoldsOnlyForTheTopicThatWasShown(t *testing.T) {
	d := newDesk(t)
	exists := func() bool {
		found, _ := d.c.TopicTable().Get(t.Context(), "t")
		return len(found) > 0
	}
	yes := d.post("/topic/delete", "step=review&name=t", 200, "Delete the topic t?", "a, b", "cannot be undone")
	wider := &config.Topic{Name: "t", ReadQueues: 8}
	_, err := d.c.TopicTable().Patch(t.Context(), wider, nil, admin.ChangeOptions{})
	testkit.Must(t, err)
	if d.post("/topic/delete", yes, 409, "was changed"); !exists() {
		t.Fatal("the topic is deleted")
	}
	if d.post("/topic/delete", d.post("/topic/delete", "step=review&name=t", 200), 200, "t is deleted"); exists() {
		t.Error("the topic is left")
	}
	d.post("/topic/delete", "step=review&name=t", 400, `Topic "t" does not exist`)
}

// withoutMaster has the console's status show that these broker groups have only a slave.
func (d *desk) withoutMaster(brokers ...string) {
	r := new(replication).blank(chip{})
	for _, name := range brokers {
		r.brokers = append(r.brokers, admin.BrokerStatus{
			Name: name, Storages: make([]admin.StorageStatus, 1), ConfigSyncs: make([]diagnosis.ConfigSync, 1),
		})
	}
	d.view.replication.Store(r)
}

func TestNothingWaitsForAMasterThatIsKnownToBeMissing(t *testing.T) {
	d := newDesk(t)
	const reason, remedy = "the broker group has no master", "start the master"
	create := d.post("/topic/create", "step=review&name=n", 200)
	send := d.post("/send", "step=review&topic=t&body=x&broker=a", 200)
	d.withoutMaster("a", "b")
	d.post("/topic/create", create, 503, reason, remedy)
	d.post("/send", send, 503, reason, remedy)
	d.post("/reset", "step=review&group=g&topic=t&to=latest", 503, reason, remedy)
	d.post("/topic/delete", "step=review&name=t", 503, reason, remedy)
	d.post("/resend", "group=g&id=1", 503, reason, remedy)
	d.get("/dead-letters?group=g", reason, remedy)
	d.get("/group?name=g", reason, remedy)
	d.withoutMaster("a")
	d.post("/topic/create", d.post("/topic/create", "step=review&name=n", 200), 200, "is created on b.", reason)
}

func TestAnErrorIsASentence(t *testing.T) {
	beyond := errdefs.New(errdefs.OutOfRange, "BEYOND", "the offset is beyond the end").WithField("Time or offset")
	for want, err := range map[string]error{
		"The offset is beyond the end":   beyond,
		"There is no such queue":         errdefs.Invalid("queue", "there is no such queue"),
		"Lite topic does not go with it": errdefs.Invalid("lite_topic", "does not go with it"),
		`Since "x" is no time`:           errdefs.Invalid("since", `"x" is no time`),
		"the cluster has taken too long": context.DeadlineExceeded,
	} {
		if got := notices(err)[0].Reason; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
