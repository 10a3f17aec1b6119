package apps

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// offsetDigits is how many hexadecimal digits at the end of a stored message's id are its offset in the log.
const offsetDigits = 16

var errNoQueue = errors.New("the route has no queue to write to")

type classicProducer struct {
	*classicClient
	group string
	turn  int
}

func (a *Apps) newClassicProducer(s Stream) *classicProducer {
	group := s.Topic + "-producers"
	beat := object{"producerDataSet": []object{{"groupName": group}}}
	c := newClassicClient(a.newClient(s, "producer"), s.Topic, beat)
	p := &classicProducer{classicClient: c, group: group}
	c.serve = p.answerCheck
	return p
}

// choose takes the queues in turn, and for an ordered message the queue of its key.
func (p *classicProducer) choose(m judge.Message) (queue, error) {
	_, queues := p.queues()
	if len(queues) == 0 {
		return queue{}, errNoQueue
	}
	if m.Key != "" {
		return queues[int(crc32.ChecksumIEEE([]byte(m.Key))>>8)%len(queues)], nil
	}
	p.turn++
	return queues[p.turn%len(queues)], nil
}

func (p *classicProducer) send(ctx context.Context, m judge.Message, body []byte) (func(context.Context), error) {
	q, err := p.choose(m)
	if err != nil {
		return nil, err
	}
	properties, sysFlag := record.AppendProperty(nil, record.PropertyUniqueKey, m.ID), record.TransactionNone
	if !m.Due.IsZero() {
		properties = record.AppendProperty(properties, "TIMER_DELIVER_MS", fmt.Sprint(m.Due.UnixMilli()))
	}
	if m.Expiry > 0 {
		properties = record.AppendProperty(properties, "__LITE_TOPIC", m.Key)
	}
	if m.Transactional {
		properties = record.AppendProperty(record.AppendProperty(properties, "TRAN_MSG", "true"), "PGROUP", p.group)
		sysFlag = record.TransactionPrepared
	}
	answer, err := p.call(ctx, requestTimeout, q.broker, sendMessage, fields{
		"a": p.group, "b": q.topic, "c": "TBW102", "d": "4", "e": fmt.Sprint(q.id), "f": fmt.Sprint(sysFlag),
		"g": fmt.Sprint(time.Now().UnixMilli()), "h": "0", "i": string(properties), "n": q.broker,
	}, body)
	if err != nil {
		return nil, err
	}
	if answer.Code != success {
		return nil, fmt.Errorf("at %s: %w", p.addressOf(q.broker), answer.refusal())
	}
	stored := answer.Field("msgId")
	offset, err := strconv.ParseInt(stored[max(len(stored)-offsetDigits, 0):], 16, 64)
	return func(ctx context.Context) {
		p.notify(ctx, q.broker, endTransaction, p.ending(m.ID, fmt.Sprint(offset), false))
	}, err
}

// ending returns the fields that end a transaction. One that has no outcome yet stays open.
func (p *classicProducer) ending(id, offset string, checked bool) fields {
	outcome := record.TransactionNone
	if commit, decided := p.o.History.Outcome(id); commit {
		outcome = record.TransactionCommit
	} else if decided {
		outcome = record.TransactionRollback
	}
	p.logf("ends %s with %d; it was checked: %t", id, outcome, checked)
	return fields{
		"producerGroup": p.group, "topic": p.topic, "msgId": id, "transactionId": id, "commitLogOffset": offset,
		"tranStateTableOffset": "0", "commitOrRollback": fmt.Sprint(outcome),
		"fromTransactionCheck": fmt.Sprint(checked),
	}
}

func (p *classicProducer) answerCheck(conn *classicConn, request packet) {
	if request.Code == checkTransaction {
		f := p.ending(request.Field("msgId"), request.Field("commitLogOffset"), true)
		f["bname"] = request.Field("bname")
		conn.write(endTransaction, f, nil, nil)
	}
}
