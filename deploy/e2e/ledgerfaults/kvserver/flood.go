package main

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

const floodTime, floodMultiple, floodDeadline = 4 * time.Second, 5, time.Second

// flood returns, as JSON, what became of the commands, and the capacity in commands for the time that they took.
func (h handler) flood(ctx context.Context) (string, error) {
	var confirmed, unknown, refused atomic.Int64
	var calls sync.WaitGroup
	began := time.Now()
	for due := time.Duration(0); due < floodTime; due += workTime / floodMultiple {
		backoff.Sleep(ctx, due-time.Since(began))
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, floodDeadline)
			defer cancel()
			switch _, err := h.submit(ctx, "", command{Verb: "work"}); {
			case err == nil:
				confirmed.Add(1)
			case errors.Is(err, ledger.ErrAppendUnknown):
				unknown.Add(1)
			default:
				refused.Add(1)
			}
		})
	}
	calls.Wait()
	took := time.Since(began)
	got := map[string]int64{"confirmed": confirmed.Load(), "unknown": unknown.Load(), "refused": refused.Load()}
	err := h.replica.Read(ctx, ledger.Linearizable, func() {
		got["applied"] = int64(h.machine.Works)
		got["capacity"] = int64(took) * got["applied"] / max(int64(h.machine.working), 1)
	})
	text, jsonErr := json.Marshal(got)
	return string(text), errors.Join(err, jsonErr)
}
