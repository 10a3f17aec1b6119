package app

import (
	"context"
	"net"
	"slices"

	"github.com/tandemlog/tandem/pkg/service"
)

// actors returns the parts that run, in the order of their start.
func (a *app) actors(grpcLn, haLn net.Listener) []service.Actor {
	actors := []service.Actor{
		{Name: "guard", Run: a.rights.Run},
		{Name: "certificates", Run: a.watchCertificates},
		{Name: "accounts", Run: a.followAccounts().Run},
		{Name: "folder", Run: a.folder.Run},
		{Name: "commitlog", Run: a.log.Run},
		{Name: "consumequeue", Run: a.queues.Run},
		{Name: "dispatch", Run: a.runDispatch},
		{Name: "damage", Run: a.runInspector},
		{Name: "dedup", Run: a.runRepeats},
		{Name: "past", Run: a.archivedRange.Run},
		{Name: "replication", Run: func(ctx context.Context) error { return a.master.Run(ctx, haLn) }},
		{Name: "events", Run: a.history.file.Run},
		{Name: "peerevents", Run: a.history.service.Run},
		{Name: "role", Run: a.role.Run},
		{Name: "stalls", Run: a.watchStalls},
		{Name: "watch", Run: a.watchMaster},
		{Name: "appends", Run: a.inProcess.Run},
		{Name: "grpc", Run: func(ctx context.Context) error { return a.serve(ctx, grpcLn) }},
		{Name: "puts", Run: a.drainPuts},
	}
	if a.cfg.ConfigSync.Address != "" {
		actors = slices.Insert(actors, len(actors)-2, service.Actor{Name: "topics", Run: a.topics.Run}) // puts need it to the end
		actors = slices.Insert(actors, len(actors)-2, service.Actor{Name: "configlink", Run: a.configLink.Run})
	}
	if a.cfg.SlaveReadEnable {
		actors = slices.Insert(actors, len(actors)-2, service.Actor{Name: "slavereads", Run: a.pollSlaves})
	}
	if a.cleaner != nil {
		actors = slices.Insert(actors, len(actors)-2, service.Actor{Name: "retention", Run: a.cleaner.Run})
	}
	if a.archiver != nil {
		actors = slices.Insert(actors, len(actors)-2, service.Actor{Name: "archive", Run: a.runArchive},
			service.Actor{Name: "catalogue", Run: a.catalogue.Run})
	}
	return append(actors,
		service.Actor{Name: "handback", Run: a.handback.Run}, service.Actor{Name: "delivery", Run: a.delivery.Run},
		service.Actor{Name: "revive", Run: a.runReviver})
}
