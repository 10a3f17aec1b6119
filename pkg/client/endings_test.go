package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

var errRefused = errdefs.New(errdefs.InvalidArgument, "REFUSED", "the ending is refused")

// endingStorage takes a millisecond for a request. It refuses the transactions whose ids begin with "refused", and
// each request that has a transaction whose id begins with "malformed".
type endingStorage struct {
	ignoresFurther bool
	requests       atomic.Int64
	ended          sync.Map
}

func (s *endingStorage) EndTransaction(_ context.Context, e *client.Ending) (*storagev1.EndTransactionResponse, error) {
	s.requests.Add(1)
	<-time.After(time.Millisecond)
	if strings.Contains(e.String(), "malformed") || !s.end(e) {
		return nil, errRefused
	}
	resp := &storagev1.EndTransactionResponse{}
	for _, further := range e.GetFurther() {
		if !s.ignoresFurther {
			resp.FurtherEnded = append(resp.FurtherEnded, s.end(further))
		}
	}
	return resp, nil
}

func (s *endingStorage) end(e *client.Ending) bool {
	if strings.HasPrefix(e.GetTransactionId(), "refused") {
		return false
	}
	s.ended.Store(e.GetTransactionId(), true)
	return true
}

func TestConcurrentEndingsShareRequestsAndKeepTheirOwnErrors(t *testing.T) {
	t.Parallel()
	const endings = 300
	for name, c := range map[string]struct {
		tenthID        string
		ignoresFurther bool
	}{
		"all end":                  {tenthID: "good"},
		"some are refused":         {tenthID: "refused"},
		"some spoil their request": {tenthID: "malformed"},
		"a storage of 0.9.0":       {tenthID: "refused", ignoresFurther: true},
	} {
		storage := &endingStorage{ignoresFurther: c.ignoresFurther}
		o := client.Options{InProcess: func(string) client.InProcess { return storage }}
		producer := dial(t, o, clienttest.Start(t, clienttest.Options{})).Producer(client.ProducerOptions{})
		var all sync.WaitGroup
		for i := range endings {
			id, fails := fmt.Sprint("good", i), false
			if i%10 == 9 {
				id, fails = fmt.Sprint(c.tenthID, i), c.tenthID != "good"
			}
			all.Go(func() {
				err := producer.EndTransaction(t.Context(), "g", id, client.Commit)
				if _, ended := storage.ended.Load(id); ended == fails || errors.Is(err, errRefused) != fails {
					t.Errorf("%s: %s has ended: %v; error: %v", name, id, ended, err)
				}
			})
		}
		if all.Wait(); c.tenthID == "good" && storage.requests.Load() >= endings {
			t.Errorf("%d endings have taken %d requests", endings, storage.requests.Load())
		}
	}
}

func TestEndingsWithMetadataShareNoRequest(t *testing.T) {
	t.Parallel()
	const endings = 100
	storage := &endingStorage{}
	o := client.Options{InProcess: func(string) client.InProcess { return storage }}
	producer := dial(t, o, clienttest.Start(t, clienttest.Options{})).Producer(client.ProducerOptions{})
	var all sync.WaitGroup
	for i := range endings {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "caller", fmt.Sprint(i))
		all.Go(func() {
			if err := producer.EndTransaction(ctx, "g", fmt.Sprint("good", i), client.Commit); err != nil {
				t.Error(err)
			}
		})
	}
	if all.Wait(); storage.requests.Load() != endings {
		t.Errorf("%d endings have taken %d requests", endings, storage.requests.Load())
	}
}
