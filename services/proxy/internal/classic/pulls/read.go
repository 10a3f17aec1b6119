package pulls

import (
	"errors"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/internal/filter"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// readState is what a pull holds during a read. It outlasts a step only for a shared read, or to unpack bodies.
type readState struct {
	readSlots   chan struct{} // the connection's slots of which it holds one, or nil
	windowBytes int64         // bytes of the backlogWindow
	wakeRound   *wakeRound    // lets the pull share a read with others; nil: it reads alone
	prefetched  *readResult   // the result of a read that was made for it
}

// readResult is what the storage has returned for a sharedReadKey.
type readResult struct {
	key     sharedReadKey
	records consume.ReadResult
	err     error
}

// readAndEncode gets messages from the storage, when the connection has room for them.
func (p *pull) readAndEncode(
	sub *wire.Subscription, by *coordinator.Serving,
) (_ wire.Code, body []byte, count int, _ error) {
	e := p.conn.NewRecordEncoder(p.broker.brokerGroup)
	e.OnlyIPv4 = p.request.Language == frame.CPP
	got, err := p.fetchRecords(sub, by, e.BufferPadding())
	if errors.Is(err, errMissedTurn) && p.longPollTime > 0 {
		return wire.PullRetry, nil, 0, nil // After an error the client would pause.
	}
	if err == nil {
		if err = p.fitIntoMemory(got); err != nil {
			transport.ReleaseBuffer(got.Buffer)
		}
	}
	if err != nil {
		return wire.SystemError, nil, 0, err
	}
	unpacks := wire.MayNeedGunzip(got.GetResponse)
	if p.cursor.lastReadHadGzip.Store(unpacks); unpacks && p.mustNotBlock {
		if !p.tryTakeReadSlot() {
			return wire.SystemError, nil, 0, errMustWait
		}
		p.prefetched = &readResult{key: p.readKey(sub, by), records: got}
		return wire.SystemError, nil, 0, errMustUnpack
	}
	if by.StandIn != nil && queueLacksOffset(got.GetResponse, p.nextOffset) { // the master may be ahead of its slave
		return wire.PullNotFound, nil, 0, nil
	}
	body, buffer, count, err := e.EncodePullBody(got)
	switch {
	case err != nil:
		return wire.SystemError, nil, 0, err
	case count == 0: // a pull that goes on waiting holds no buffer
		transport.ReleaseBuffer(buffer)
		return p.advanceOffset(got.GetResponse, 0), nil, 0, nil
	}
	p.answerBuffer = buffer
	return p.advanceOffset(got.GetResponse, count), body, count, nil
}

// fetchRecords returns the next records that pass a subscription, if the caller may see them.
func (p *pull) fetchRecords(
	sub *wire.Subscription, by *coordinator.Serving, room consume.Padding,
) (consume.ReadResult, error) {
	key, from := p.readKey(sub, by), p.broker.Consumer
	if p.prefetched != nil && p.prefetched.key == key && !sub.IsSQL {
		return p.authorizeRecords(p.prefetched.records, p.prefetched.err)
	}
	if err := p.ensureMemory(); err != nil {
		return consume.ReadResult{}, err
	}
	switch {
	case !p.mustNotBlock:
		return p.readInTurn(sub, by, room)
	case sub.IsSQL: // it may have to look at many messages
		return consume.ReadResult{}, errMustWait
	case p.wakeRound != nil && by.StandIn == nil && p.wakeRound.joinSharedRead(p, key, by):
		return consume.ReadResult{}, errSharesRead
	case p.cursor.lastReadHadGzip.Load(): // without a free slot, the records would be read twice
		return consume.ReadResult{}, errMustWait
	default:
		if got, ok := from.ReadAtOnce(p.conn.service.pullContext(), by, p.reserveFor(p.storageRequest(key)), room); ok {
			return p.authorizeRecords(got, nil)
		}
		return consume.ReadResult{}, errMustWait
	}
}

// readInTurn is fetchRecords on a worker.
func (p *pull) readInTurn(
	sub *wire.Subscription, by *coordinator.Serving, room consume.Padding,
) (consume.ReadResult, error) {
	selector, err := sub.Selector()
	if err == nil && p.readSlots == nil {
		err = p.awaitTurn(by)
	}
	if err != nil {
		return consume.ReadResult{}, err
	}
	req, from := p.storageRequest(p.readKey(sub, by)), p.broker.Consumer
	if selector == nil {
		return p.authorizeRecords(p.readPatiently(by, req, room, from.Read))
	}
	fetch := from.ReadUnbuffered
	if len(sub.Expression) <= filter.MaxAtStorage { // The next pull then begins where the storage's answer ends.
		req.Selector, fetch = []byte(sub.Expression), from.Read
	}
	read := func(req *storagev1.GetRequest) (consume.ReadResult, error) {
		return p.authorizeRecords(p.readPatiently(by, req, room, fetch))
	}
	return readFiltered(p.conn.service.pullContext(), p.reserveFor(req), selector, read)
}

// authorizeRecords passes the result of a read on, unless the caller must not see one of its messages.
func (p *pull) authorizeRecords(got consume.ReadResult, err error) (consume.ReadResult, error) {
	if err == nil {
		err = p.authorizePulledMessages(got.GetResponse)
	}
	return got, err
}

// sharedReadKey has everything on which the result of a read depends. Pulls with equal keys can share a read.
type sharedReadKey struct {
	queueEnd              *queueEnd // names the broker group and the queue
	epochID               uint64
	epoch, offset         int64
	tags                  string
	maxMessages, maxBytes int32
	ofTools               bool // Unlike a consumer group, mqadmin never gets a deleted topic's messages.
}

func (p *pull) readKey(sub *wire.Subscription, by *coordinator.Serving) sharedReadKey {
	return sharedReadKey{
		p.cursor.queueEnd, by.GetEpochId(), by.GetEpoch(), p.nextOffset, sub.StorageTagFilter, p.maxMessages,
		p.maxBytes, p.group == wire.ToolsGroup,
	}
}

func (p *pull) storageRequest(key sharedReadKey) *storagev1.GetRequest {
	return &storagev1.GetRequest{
		Topic: p.topic, QueueId: p.id, QueueOffset: key.offset, MaxMessages: key.maxMessages, MaxBytes: key.maxBytes,
		TagFilter: key.tags, Group: groupForStats(p.group), ArchiveWaitMs: p.archiveWait(), MaxSpan: maxFilteredScan,
	}
}

// queueLacksOffset reports whether a read has found that the queue does not have an offset.
func queueLacksOffset(resp *storagev1.GetResponse, offset int64) bool {
	return offset < resp.GetMinQueueOffset() || offset > resp.GetMaxQueueOffset() || resp.GetGap()
}

var noWaitMs, archiveWaitMs = int32(0), int32(brokers.ArchiveWait / time.Millisecond)

// archiveWait says how long the storage is to wait for the archive. A held pull is parked instead, so that it keeps no
// other pull of its connection from reading. A pull that is not held would be repeated at once if answered early.
func (p *pull) archiveWait() *int32 {
	if p.longPollTime > 0 {
		return &noWaitMs
	}
	return &archiveWaitMs
}

// advanceOffset moves the pull past the messages of a read, and returns the code for its answer.
func (p *pull) advanceOffset(resp *storagev1.GetResponse, count int) wire.Code {
	from := p.nextOffset
	p.nextOffset, p.queueBounds =
		resp.GetNextQueueOffset(), offsetRange{resp.GetMinQueueOffset(), resp.GetMaxQueueOffset()}
	pause := p.archiveRetryPause
	p.archiveRetryPause = 0
	switch status := resp.GetStatus(); {
	case count > 0:
		return wire.Success
	case status == storagev1.GetStatus_GET_STATUS_ARCHIVE_PENDING:
		p.archiveRetryPause = min(max(2*pause, shortestArchivePause), longestArchivePause)
	case status != storagev1.GetStatus_GET_STATUS_FOUND && status != storagev1.GetStatus_GET_STATUS_NO_MATCHED_MESSAGE:
		if p.nextOffset != from {
			return wire.PullOffsetMoved
		}
	case p.nextOffset < p.queueBounds.max || p.longPollTime == 0:
		return wire.PullRetry
	}
	return wire.PullNotFound
}

// groupForStats returns the consumer group in whose statistics a pull counts. The pulls of tools count in none.
func groupForStats(name string) string {
	if name == wire.ToolsGroup {
		return ""
	}
	return name
}
