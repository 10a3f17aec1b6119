package rpc

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/store/traffic"
)

// GetTraffic implements MessageService.
func (s *MessageServer) GetTraffic(
	_ context.Context, req *storagev1.GetTrafficRequest,
) (*storagev1.GetTrafficResponse, error) {
	table, err := s.trafficOf(req.GetKind(), req.GetTopic() != "", req.GetGroup() != "")
	if err != nil {
		return nil, err
	}
	now, name := time.Now(), traffic.TopicGroup{Topic: req.GetTopic(), Group: req.GetGroup()}
	f, err := table.RecentWindows(now, name)
	if err != nil {
		return nil, err
	}
	resp := &storagev1.GetTrafficResponse{
		TenSeconds: windowOf(f.TenSeconds), Minute: windowOf(f.Minute), TenMinutes: windowOf(f.TenMinutes),
		Hour: windowOf(f.Hour), Day: windowOf(f.Day),
	}
	if name == (traffic.TopicGroup{}) {
		t := table.Totals(now)
		resp.Total, resp.TotalBeforeToday = countOf(t.Now), countOf(t.TodayMorning)
		resp.TotalBeforeYesterday = countOf(t.YesterdayMorning)
	}
	return resp, nil
}

// trafficOf returns the table of a kind, if that is counted by these names.
func (s *MessageServer) trafficOf(kind storagev1.TrafficKind, topic, group bool) (*traffic.Table, error) {
	switch {
	case kind == storagev1.TrafficKind_TRAFFIC_KIND_STORED && !group:
		return s.Traffic.Stored, nil
	case kind == storagev1.TrafficKind_TRAFFIC_KIND_READ && (group || !topic):
		return s.Traffic.Read, nil
	case kind == storagev1.TrafficKind_TRAFFIC_KIND_SENT_BACK && group == topic:
		return s.Traffic.SentBack, nil
	}
	return nil, errdefs.Invalid("kind", "%v is not counted by these names", kind).
		WithRemedy("ask for STORED by topic, READ by group or by both, and SENT_BACK by both")
}

func windowOf(w traffic.Window) *storagev1.TrafficWindow {
	return &storagev1.TrafficWindow{Count: countOf(w.Count), Length: durationpb.New(w.Length)}
}

func countOf(c traffic.Count) *storagev1.TrafficCount {
	return &storagev1.TrafficCount{Calls: c.Calls, Messages: c.Messages, Bytes: c.Bytes}
}
