package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client/examples/kv"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/client/ledger/replica"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// snapshotAfter is so small that snapshots and purges happen during all faults.
const snapshotAfter = 128 << 10

func main() {
	settings := map[string]string{}
	flag.Func("set", "a setting, as key=value", func(s string) error {
		key, value, _ := strings.Cut(s, "=")
		settings[key] = value
		return nil
	})
	flag.Parse()
	err := run(settings)
	if errors.Is(err, ledger.ErrGenerationChanged) {
		log.Fatal("stopped by a recovery: ", err)
	}
	log.Fatal("stopped: ", err)
}

func run(settings map[string]string) error {
	keys, err := authz.ReadKeys(settings["rights.keyFile"]) // Without ACLs, a purge needs the cluster key.
	if err != nil {
		return err
	}
	// With addresses that it has learned, the replica would read past the links that the scene cuts.
	c, err := ledger.Dial(ledger.Options{
		Addresses: strings.Split(settings["ledger"], ","), FixedAddresses: true, TryTimeout: time.Second,
		Credentials: authz.Root(keys),
	})
	if err != nil {
		return err
	}
	store, err := kv.Open(c, replica.Options{
		Dir: settings["dir"], SnapshotAfter: snapshotAfter, Purge: true, Logger: slog.Default(),
	})
	if err != nil {
		return err
	}
	server := &http.Server{Addr: settings["listen"], Handler: handler{store}, ReadHeaderTimeout: time.Minute}
	ended := make(chan error, 2)
	go func() { ended <- server.ListenAndServe() }()
	go func() { ended <- store.Run(context.Background()) }()
	return <-ended
}

type handler struct{ store *kv.Store }

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	answer, err := h.answer(r)
	switch {
	case errors.Is(err, replica.ErrForgotten):
		http.Error(w, err.Error(), http.StatusGone)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		_, _ = io.WriteString(w, answer) // a caller that gets no answer asks again
	}
}

func (h handler) answer(r *http.Request) (string, error) {
	ctx, id, key, value := r.Context(), r.FormValue("id"), r.FormValue("key"), r.FormValue("value")
	switch r.URL.Path {
	case "/id":
		return h.store.NewID(ctx)
	case "/put":
		return h.store.Put(ctx, id, key, value)
	case "/swap":
		return h.store.Swap(ctx, id, key, r.FormValue("old"), value)
	case "/get":
		return h.store.Get(ctx, key)
	case "/peek":
		return h.store.Peek(ctx, key)
	case "/snapshot":
		return "", h.store.Snapshot(ctx)
	case "/all":
		all, err := h.store.All(ctx)
		if err != nil {
			return "", err
		}
		text, err := json.Marshal(all)
		return string(text), err
	}
	return "", errors.New("there is no such request")
}
