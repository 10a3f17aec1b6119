package mqadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// This file has what tools ask about a broker. The answers describe the master storage of the broker group.

// notMeasured stands for a figure that Tandem does not have, where tools fail without a number.
const notMeasured = "-1"

// unmeasuredFigures get the value notMeasured. RocketMQ's exporter drops the whole runtime info if one is missing.
var unmeasuredFigures = []string{
	"sendThreadPoolQueueSize", "sendThreadPoolQueueCapacity", "sendThreadPoolQueueHeadWaitTimeMills",
	"pullThreadPoolQueueSize", "pullThreadPoolQueueCapacity", "pullThreadPoolQueueHeadWaitTimeMills",
	"queryThreadPoolQueueSize", "queryThreadPoolQueueCapacity", "queryThreadPoolQueueHeadWaitTimeMills",
	"pageCacheLockTimeMills", "putMessageEntireTimeMax", "getMessageEntireTimeMax", "dispatchMaxBuffer",
	"remainTransientStoreBufferNumbs", "startAcceptSendRequestTimeStamp", "consumeQueueDiskRatio",
}

func masterStatus(ctx context.Context, b *broker) (*client.NodeStatus, error) {
	master, err := b.StorageClient().FindMaster(ctx)
	if err != nil {
		return nil, err
	}
	admin, err := b.StorageClient().Admin(master)
	if err != nil {
		return nil, err
	}
	return admin.Status(ctx)
}

// runtimeInfo answers with a broker's figures. They are left out at a port of several broker groups, and for a group
// without a master. That is not an error, because after an error tools show none of the other groups.
func (h *Handlers) runtimeInfo(ctx context.Context, r *request) (answer, error) {
	brokers := r.TargetBrokers()
	if r.Err != nil {
		return answer{}, r.Err
	}
	active := !slices.ContainsFunc(brokers, (*broker).Down)
	table := map[string]string{
		"brokerVersionDesc": "Tandem", "brokerVersion": itoa(int32(remoting.Version)), "putMessageDistributeTime": "null",
	}
	for _, name := range unmeasuredFigures {
		table[name] = notMeasured
	}
	for _, name := range [...]string{"put", "getTransferred", "getTransfered", "getFound", "getMiss", "getTotal"} {
		table[name+"Tps"] = strings.Join([]string{notMeasured, notMeasured, notMeasured}, " ")
	}
	if active && len(brokers) == 1 {
		err := addCommitLogStats(ctx, brokers[0], table)
		if err == nil {
			err = ignoreUncounted(addTrafficStats(ctx, brokers[0], table))
		}
		active = err == nil
		r.LogFailure("RuntimeInfo", err)
	}
	table["brokerActive"] = fmt.Sprint(active)
	return wire.JSONAnswer(object{"table": table})
}

func addCommitLogStats(ctx context.Context, b *broker, table map[string]string) error {
	st, err := masterStatus(ctx, b)
	if err != nil {
		return err
	}
	watermarks, used, free := st.GetWatermarks(), float64(st.GetDiskUsed()), float64(st.GetDiskFree())
	maps.Copy(table, map[string]string{
		"brokerVersionDesc": strings.TrimSuffix("Tandem_"+strings.SplitN(st.GetVersion(), " ", 2)[0], "_"),
		"bootTimestamp":     itoa(st.GetStartedAt().AsTime().UnixMilli()), "earliestMessageTimeStamp": notMeasured,
		"commitLogMinOffset": itoa(watermarks.GetFirstOffset()), "commitLogMaxOffset": itoa(watermarks.GetWrittenOffset()),
		"dispatchBehindBytes":      itoa(max(0, watermarks.GetWrittenOffset()-watermarks.GetDispatchedOffset())),
		"remainHowManyDataToFlush": itoa(max(0, watermarks.GetWrittenOffset()-watermarks.GetFlushedOffset())) + " B",
	})
	if used > 0 {
		table["commitLogDiskRatio"] = fmt.Sprintf("%.4f", used/(used+free))
		table["commitLogDirCapacity"] = fmt.Sprintf("Total : %.3f GiB, Free : %.3f GiB.", (used+free)/(1<<30), free/(1<<30))
	}
	first, err := b.MessageAtOffset(ctx, watermarks.GetFirstOffset())
	if err == nil { // An empty log has no first message.
		table["earliestMessageTimeStamp"] = itoa(first.StoreTimestamp)
	}
	return nil
}

func addTrafficStats(ctx context.Context, b *broker, table map[string]string) error {
	put, err := getTraffic(ctx, b, storedMessages, "", "")
	if err != nil {
		return err
	}
	got, err := getTraffic(ctx, b, readMessages, "", "")
	if err != nil {
		return err
	}
	rates := func(t *storagev1.GetTrafficResponse, of trafficCountGetter) string {
		return fmt.Sprintf("%.2f %.2f %.2f",
			perSecond(t.GetTenSeconds(), of), perSecond(t.GetMinute(), of), perSecond(t.GetTenMinutes(), of))
	}
	messages, calls, total := (*storagev1.TrafficCount).GetMessages, (*storagev1.TrafficCount).GetCalls, put.GetTotal()
	maps.Copy(table, map[string]string{
		"putTps": rates(put, messages), "getFoundTps": rates(got, calls), "getTotalTps": rates(got, calls),
		"getTransferredTps": rates(got, messages), "getTransferedTps": rates(got, messages), // RocketMQ 4's spelling
		"putMessageTimesTotal": itoa(total.GetMessages()), "putMessageSizeTotal": itoa(total.GetBytes()),
		"putMessageAverageSize": fmt.Sprintf("%.1f", float64(total.GetBytes())/float64(max(total.GetMessages(), 1))),
	})
	for prefix, t := range map[string]*storagev1.GetTrafficResponse{"msgPutTotal": put, "msgGetTotal": got} {
		table[prefix+"TodayNow"] = itoa(t.GetTotal().GetMessages())
		table[prefix+"TodayMorning"] = itoa(t.GetTotalBeforeToday().GetMessages())
		table[prefix+"YesterdayMorning"] = itoa(t.GetTotalBeforeYesterday().GetMessages())
	}
	return nil
}

// targetAndItsMasterStatus returns the broker group that a request means, and the status of its master.
func targetAndItsMasterStatus(ctx context.Context, r *request) (*broker, *client.NodeStatus, error) {
	b := r.Broker()
	if r.Err != nil {
		return nil, nil, r.Err
	}
	st, err := masterStatus(ctx, b)
	return b, st, err
}

// haStatus lists the slaves that are connected to the master.
func (h *Handlers) haStatus(ctx context.Context, r *request) (answer, error) {
	_, st, err := targetAndItsMasterStatus(ctx, r)
	if err != nil {
		return answer{}, err
	}
	slaves := []object{}
	for _, slave := range st.GetSlaves() {
		if slave.GetState() != storagev1.LinkState_LINK_STATE_DISCONNECTED {
			slaves = append(slaves, object{
				"addr": slave.GetAddress(), "slaveAckOffset": slave.GetAckedOffset(), "diff": slave.GetLagBytes(),
				"inSync": slave.GetInSync(), "transferFromWhere": slave.GetSentOffset(),
				"transferredByteInSecond": -1024, // mqadmin prints KiB, so this is notMeasured
			})
		}
	}
	return wire.JSONAnswer(object{
		"master": true, "masterCommitLogMaxOffset": st.GetWatermarks().GetWrittenOffset(),
		"inSyncSlaveNums": st.GetInSyncSlaves(), "haConnectionInfo": slaves,
	})
}

// systemTopics lists the names that tools leave out of a user's topics, whether they exist or not.
func (h *Handlers) systemTopics(context.Context, *request) (answer, error) {
	names := []string{
		rocketmq.TopicAutoCreate, rocketmq.TopicSchedule, rocketmq.TopicTransactionHalf, rocketmq.TopicTransactionOp,
		rocketmq.TopicTransactionCheckMax, rocketmq.TopicSelfTest, rocketmq.TopicOffsetMoved, rocketmq.TopicTimer,
		wire.TraceTopic, "BenchmarkTest", h.core.ClusterName(), h.core.ClusterName() + wire.ReplyTopicSuffix,
	}
	for _, b := range h.brokers {
		names = append(names, b.Name)
	}
	slices.Sort(names)
	return wire.JSONAnswer(object{"topicList": slices.Compact(names)})
}
