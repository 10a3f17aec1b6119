package client_test

import (
	"errors"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

func TestOnlyPutOKIsConfirmed(t *testing.T) {
	for number := range storagev1.PutStatus_name {
		status := client.Status(number)
		err := client.Confirmed(&client.Result{Status: status, Reason: "the cause"}, nil)
		if status == client.StatusOK {
			if err != nil {
				t.Error(err)
			}
			continue
		}
		mayBeStored := client.Stored(status) || number == 0
		if err == nil || errors.Is(err, client.ErrOutcomeUnknown) != mayBeStored ||
			!strings.Contains(err.Error(), "the cause") {
			t.Errorf("%v: %v", status, err)
		}
	}
	if err := client.Confirmed(nil, client.ErrNoMaster); !errors.Is(err, client.ErrNoMaster) {
		t.Errorf("an error has become %v", err)
	}
}
