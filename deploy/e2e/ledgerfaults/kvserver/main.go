package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/client/ledger/replica"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

const (
	// snapshotAfter is so small by default that snapshots and purges happen during all faults.
	snapshotAfter = 128 << 10
	// A command of /pad has this size and this deadline.
	padSize, padDeadline = 100 << 10, 5 * time.Second
)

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
	if errors.Is(err, replica.ErrTooOld) {
		log.Fatal("stopped by a later release: ", err)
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
	after, _ := strconv.ParseInt(settings["after"], 10, 64) // Without the setting, it is 0.
	h := handler{machine: &machine{state: state{Values: map[string]string{}}, knowsSet: settings["release"] == "2"}}
	var release replica.Machine = h.machine
	if h.machine.knowsSet {
		release = secondRelease{h.machine}
	}
	h.replica, err = replica.New(c, release, replica.Options{
		Dir: settings["dir"], SnapshotAfter: cmp.Or(after, snapshotAfter), Purge: settings["purge"] != "false",
	})
	if err != nil {
		return err
	}
	server := &http.Server{Addr: settings["listen"], Handler: h, ReadHeaderTimeout: time.Minute}
	ended := make(chan error, 2)
	go func() { ended <- server.ListenAndServe() }()
	go func() { ended <- h.replica.Run(context.Background()) }()
	return <-ended
}

type handler struct {
	replica *replica.Replica
	machine *machine
}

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

func (h handler) answer(r *http.Request) (answer string, err error) {
	ctx, key := r.Context(), r.FormValue("key")
	switch verb := strings.TrimPrefix(r.URL.Path, "/"); verb {
	case "id":
		return h.replica.NewID(ctx)
	case "put", "set", "swap":
		return h.submit(ctx, r.FormValue("id"), command{verb, key, r.FormValue("old"), r.FormValue("value")})
	case "pad":
		ctx, cancel := context.WithTimeout(ctx, padDeadline)
		defer cancel()
		return h.submit(ctx, "", command{Verb: verb, Value: strings.Repeat(".", padSize)})
	case "flood":
		return h.flood(ctx)
	case "get":
		err = h.replica.Read(ctx, ledger.Linearizable, func() { answer = h.machine.Values[key] })
	case "peek":
		err = h.replica.Read(ctx, ledger.Local, func() { answer = h.machine.Values[key] })
	case "snapshot":
		err = h.replica.Snapshot(ctx)
	case "all":
		err = h.replica.Read(ctx, ledger.Linearizable, func() {
			text, _ := json.Marshal(h.machine.Values) // A map of strings cannot fail.
			answer = string(text)
		})
	default:
		err = errors.New("there is no such request")
	}
	return answer, err
}

func (h handler) submit(ctx context.Context, id string, c command) (string, error) {
	body, _ := json.Marshal(c) // Strings cannot fail.
	result, err := h.replica.Submit(ctx, id, body)
	return string(result), err
}
