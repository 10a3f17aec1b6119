package mqadmin

import (
	"cmp"
	"context"
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Rates are counted by the master storage, so they cover both protocols and all proxies.

const (
	storedMessages   = storagev1.TrafficKind_TRAFFIC_KIND_STORED
	readMessages     = storagev1.TrafficKind_TRAFFIC_KIND_READ
	sentBackMessages = storagev1.TrafficKind_TRAFFIC_KIND_SENT_BACK
)

type trafficCountGetter = func(*storagev1.TrafficCount) int64

func getTraffic(
	ctx context.Context, b *broker, kind storagev1.TrafficKind, topic, group string,
) (*storagev1.GetTrafficResponse, error) {
	req := &storagev1.GetTrafficRequest{Kind: kind, Topic: topic, Group: group}
	return brokers.LookUp(ctx, b, storagev1.MessageServiceClient.GetTraffic, req)
}

// ignoreUncounted drops the error of a storage that counts too many names.
func ignoreUncounted(err error) error {
	if errdefs.ReasonOf(err) == "TRAFFIC_NOT_COUNTED" {
		return nil
	}
	return err
}

func perSecond(w *storagev1.TrafficWindow, of trafficCountGetter) float64 {
	return float64(of(w.GetCount())) / max(w.GetLength().AsDuration().Seconds(), 1)
}

// parseStatsRequest returns what RocketMQ's name of a statistic and its key ask for.
func parseStatsRequest(r *request) (kind storagev1.TrafficKind, topic, group string, of trafficCountGetter) {
	name, key := r.RequiredField("statsName"), r.RequiredField("statsKey")
	what, bySize := strings.CutSuffix(name, "_SIZE")
	of = (*storagev1.TrafficCount).GetBytes
	if !bySize {
		what, of = strings.TrimSuffix(name, "_NUMS"), (*storagev1.TrafficCount).GetMessages
	}
	switch {
	case what == "BROKER_PUT":
		return storedMessages, "", "", of
	case what == "BROKER_GET":
		return readMessages, "", "", of
	case what == "TOPIC_PUT":
		return storedMessages, key, "", of
	case what == "GROUP_GET":
		kind = readMessages
	case name == "SNDBCK_PUT_NUMS":
		kind = sentBackMessages
	default:
		r.RecordErr(errdefs.Invalid("statsName", "%.64q is not measured", name).
			WithRemedy("use BROKER_PUT, BROKER_GET, TOPIC_PUT or GROUP_GET with _NUMS or _SIZE, or SNDBCK_PUT_NUMS"))
	}
	if topic, group, _ = strings.Cut(key, "@"); topic == "" || group == "" {
		r.RecordErr(errdefs.Invalid("statsKey", "%.64q is not topic@group", key))
	}
	return kind, topic, group, of
}

func (h *Handlers) brokerStatsData(ctx context.Context, r *request) (answer, error) {
	b := r.Broker()
	kind, topic, group, of := parseStatsRequest(r)
	if r.Err != nil {
		return answer{}, r.Err
	}
	t, err := getTraffic(ctx, b, kind, topic, group)
	if err != nil {
		return answer{}, err
	}
	item := func(w *storagev1.TrafficWindow) object {
		sum := of(w.GetCount())
		return object{"sum": sum, "tps": perSecond(w, of), "avgpt": float64(sum) / float64(max(w.GetCount().GetCalls(), 1))}
	}
	return wire.JSONAnswer(object{
		"statsMinute": item(t.GetMinute()), "statsHour": item(t.GetHour()), "statsDay": item(t.GetDay()),
	})
}

// meanMessageRate returns the messages per second in the last minute. At a port of several broker groups it is their
// mean, as tools ask once for each and add up.
func meanMessageRate(
	ctx context.Context, brokers []*broker, kind storagev1.TrafficKind, topic, group string,
) (float64, error) {
	rates, errs := route.AskAll(brokers, func(b *broker) (float64, error) {
		t, err := getTraffic(ctx, b, kind, topic, group)
		return perSecond(t.GetMinute(), (*storagev1.TrafficCount).GetMessages), ignoreUncounted(err)
	})
	if err := cmp.Or(errs...); err != nil {
		return 0, err
	}
	sum := 0.0
	for _, rate := range rates {
		sum += rate
	}
	return sum / float64(len(brokers)), nil
}
