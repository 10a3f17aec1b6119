package grpcv2

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"google.golang.org/grpc/peer"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// usualProperties is room for the properties of most messages, bytes.
const usualProperties = 192

// incoming returns a checked message as the storage takes it.
func incoming(m *v2.Message, from netip.AddrPort, sender string) produce.Message {
	sys, props := m.GetSystemProperties(), make([]byte, 0, usualProperties)
	set := func(name, value string) {
		if name != "" && value != "" { // a record cannot hold an empty name or value; RocketMQ drops such a pair too
			props = record.AppendProperty(props, name, value)
		}
	}
	for name, value := range m.GetUserProperties() {
		if !internal(name) && !replaced(name, sys) {
			set(name, value)
		}
	}
	set(propID, sys.GetMessageId())
	set(propBornHost, sys.GetBornHost())
	set(propGroup, sys.GetMessageGroup())
	if name := sys.GetLiteTopic(); name != "" {
		set(propLiteTopic, name)
		set(record.PropertyInnerMultiDispatch, rocketmq.LiteQueue(m.GetTopic().GetName(), name))
	} else {
		set(record.PropertyInnerMultiDispatch,
			core.WithoutLiteQueues(m.GetUserProperties()[record.PropertyInnerMultiDispatch]))
	}
	if sys.Priority != nil {
		set(propPriority, strconv.Itoa(int(sys.GetPriority())))
	}
	set(propTraceContext, sys.GetTraceContext())
	set(record.PropertyTags, sys.GetTag())
	// A space in a key separates two keys, as in RocketMQ.
	set(record.PropertyKeys, strings.Trim(strings.Join(sys.GetKeys(), " "), " "))
	if sys.GetMessageType() == v2.MessageType_TRANSACTION {
		set(propHalf, "true")
		set(propProducers, m.GetTopic().GetName())
		set(rocketmq.PropertySender, sender)
		if d := sys.GetOrphanedTransactionRecoveryDuration(); d != nil {
			set(propRecovery, strconv.FormatInt(max(0, d.GetSeconds()), 10))
		}
	} else if at := sys.GetDeliveryTimestamp(); at != nil { // a transactional message is delivered at its commit
		set(propDeliverAt, strconv.FormatInt(max(1, at.AsTime().UnixMilli()), 10))
	}
	out := produce.Message{Topic: m.GetTopic().GetName(), Body: m.GetBody(), Properties: props, BornHost: from}
	if born := sys.GetBornTimestamp(); born.IsValid() {
		out.BornTimestamp = max(0, born.AsTime().UnixMilli())
	}
	if sys.GetBodyEncoding() == v2.Encoding_GZIP {
		out.SysFlag = flagCompressed
	}
	return out
}

// replaced reports whether a system property of a message is stored in the place of the user property of this name.
func replaced(name string, sys *v2.SystemProperties) bool {
	switch name {
	case propGroup, propTraceContext: // see liftProperties
		return true
	case record.PropertyInnerMultiDispatch:
		return true
	case propRecovery:
		return sys.GetMessageType() == v2.MessageType_TRANSACTION && sys.GetOrphanedTransactionRecoveryDuration() != nil
	}
	return false
}

// bornHost returns the address of the client, or the zero value for one without IP.
func bornHost(ctx context.Context) (host netip.AddrPort) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return host
	}
	if tcp, ok := p.Addr.(*net.TCPAddr); ok {
		host = tcp.AddrPort()
	} else {
		host, _ = netip.ParseAddrPort(p.Addr.String())
	}
	return netip.AddrPortFrom(host.Addr().Unmap().WithZone(""), host.Port())
}
