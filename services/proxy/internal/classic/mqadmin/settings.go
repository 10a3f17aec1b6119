package mqadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// This file has the requests that read and change RocketMQ's settings of a broker or a name server.

// brokerConfig answers with the RocketMQ settings whose values the proxy knows.
func (h *Handlers) brokerConfig(ctx context.Context, r *request) (answer, error) {
	b, st, err := targetAndItsMasterStatus(ctx, r)
	if err != nil {
		return answer{}, err
	}
	return settingsAnswer(object{
		"brokerClusterName": h.core.ClusterName(), "brokerName": b.Name, "brokerId": 0,
		"brokerRole": strings.TrimPrefix(st.GetRole().String(), "ROLE_"), "mappedFileSizeCommitLog": st.GetFileSize(),
		"autoCreateTopicEnable": h.options.AutoCreateTopics, "defaultTopicQueueNums": h.options.DefaultQueueCount,
		"maxMessageSize": h.env.Transport.Options().MaxBody, "enablePropertyFilter": true, "traceOn": true,
		"brokerPermission": b.Permission(ctx),
	}), nil
}

// nameServerConfig answers with the settings of RocketMQ's name server that describe the proxy. It needs no broker
// group, as scripts use it as a health check of the name server alone.
func (h *Handlers) nameServerConfig(_ context.Context, r *request) (answer, error) {
	return settingsAnswer(object{
		"listenPort": r.LocalPort(), "serverChannelMaxIdleTimeSeconds": int(transport.IdleTimeout.Seconds()),
		"clusterTest": false, "enableControllerInNamesrv": false, "supportActingMaster": false,
		"enableAllTopicList": true, "enableTopicList": true,
	}), nil
}

func settingsAnswer(settings object) answer {
	a := answer{Fields: map[string]string{"version": "{}"}}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		a.Body = fmt.Appendf(a.Body, "%s=%v\n", name, settings[name])
	}
	return a
}

// updateBrokerConfig sets brokerPermission. At a port of several broker groups it is refused, as the tool means one.
func (h *Handlers) updateBrokerConfig(ctx context.Context, r *request) (answer, error) {
	perm, err := parsePermission(string(r.Body))
	r.RecordErr(err)
	b := r.Broker()
	if r.Err != nil {
		return answer{}, r.Err
	}
	r.AuditedResources = append(r.AuditedResources, b.Name, "brokerPermission="+itoa(perm))
	return answer{}, b.SetPermission(ctx, perm)
}

// parsePermission reads the lines key=value that tools send, and refuses every key but brokerPermission.
func parsePermission(text string) (int32, error) {
	perm := int32(-1)
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		key, value, _ := strings.Cut(line, "=")
		if strings.TrimSpace(key) != "brokerPermission" {
			return 0, wire.Refuse(wire.NotSupported,
				"only brokerPermission can be changed at run time, not %.64q; %s", key, adviceEditConfig)
		}
		n, err := strconv.ParseUint(strings.TrimSpace(value), 10, 3)
		if err != nil {
			return 0, errdefs.Invalid("brokerPermission", "%.64q is no number from 0 to 7", value).
				WithRemedy("use 6 to permit all, 4 for reading only, or 2 for writing only")
		}
		perm = int32(n)
	}
	if perm < 0 {
		return 0, errdefs.Invalid("body", "names no setting")
	}
	return perm, nil
}
