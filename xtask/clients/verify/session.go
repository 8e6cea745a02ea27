// One franz-go client: its settings, sends, polls and transactions.

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The same timeouts as those of the runner's own client.
const (
	requestTimeout     = 3 * time.Second
	deliveryTimeout    = 10 * time.Second
	transactionTimeout = 10 * time.Second
	sessionTimeout     = 6 * time.Second
	heartbeatInterval  = 300 * time.Millisecond
	rebalanceTimeout   = 15 * time.Second
	leaveTimeout       = 2 * time.Second
	pollRecordsMax     = 500
)

type session struct {
	id    uint64
	topic string
	kafka *kgo.Client
	// Set if the client has both a group and a transactional id. Only this can send offsets.
	transact *kgo.GroupTransactSession
	// Ends when the session closes.
	ctx          context.Context
	cancel       context.CancelFunc
	assigned     map[int32]bool
	coordinators map[string]int32
}

func options(r request) []kgo.Opt {
	prefix := func() string { return fmt.Sprintf("%s session %d ", time.Now().Format("15:04:05.000"), r.Session) }
	options := []kgo.Opt{
		kgo.SeedBrokers(r.Bootstrap...),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelError, prefix)),
		kgo.DisableClientMetrics(),
		kgo.DialTimeout(requestTimeout),
		kgo.RequestTimeoutOverhead(requestTimeout),
		kgo.ProduceRequestTimeout(requestTimeout),
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.RetryBackoffFn(func(tries int) time.Duration {
			return min(time.Duration(tries)*100*time.Millisecond, time.Second)
		}),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		// By default, franz-go resends under a new epoch after a sequence error, which may duplicate.
		kgo.StopProducerOnDataLossDetected(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(500 * time.Millisecond),
	}
	if r.Acks == "1" {
		options = append(options,
			kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	}
	if r.ReadCommitted {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if r.TransactionalID != "" {
		options = append(options,
			kgo.TransactionalID(r.TransactionalID), kgo.TransactionTimeout(transactionTimeout))
	}
	if r.Group != "" {
		options = append(options,
			kgo.ConsumerGroup(r.Group),
			kgo.ConsumeTopics(r.Topic),
			kgo.DisableAutoCommit(),
			kgo.SessionTimeout(sessionTimeout),
			kgo.HeartbeatInterval(heartbeatInterval),
			kgo.RebalanceTimeout(rebalanceTimeout))
		if r.GroupProtocol == "consumer" {
			options = append(options, kgo.ServerSideBalancer())
		}
	}
	return options
}

// newSession does not wait for the network.
func newSession(r request) (s *session, err error) {
	if r.CommandConfig != "" {
		return nil, errors.New("the franz-go program does not support --command-config")
	}
	s = &session{id: r.Session, topic: r.Topic, coordinators: map[string]int32{}}
	if r.TransactionalID != "" && r.Group != "" {
		if s.transact, err = kgo.NewGroupTransactSession(options(r)...); err == nil {
			s.kafka = s.transact.Client()
		}
	} else {
		s.kafka, err = kgo.NewClient(options(r)...)
	}
	if err != nil {
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

func (s *session) close() {
	s.cancel()
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	// A member that fails to leave is removed at its session timeout.
	_ = s.kafka.LeaveGroupContext(ctx)
	s.kafka.Close()
}

func (s *session) perform(ctx context.Context, r request) (reply, error) {
	switch r.Op {
	case "open":
		return reply{}, s.connect(ctx, r)
	case "assign":
		s.assign(r.Partitions)
		return reply{}, nil
	case "send":
		return s.send(ctx, r)
	case "poll":
		return s.poll(ctx, time.Duration(r.WaitMs)*time.Millisecond)
	case "commit_positions":
		return reply{}, s.kafka.CommitUncommittedOffsets(ctx)
	case "begin":
		if s.transact != nil {
			return reply{}, s.transact.Begin()
		}
		return reply{}, s.kafka.BeginTransaction()
	case "commit":
		return reply{}, s.end(ctx, kgo.TryCommit)
	case "abort":
		return reply{}, s.end(ctx, kgo.TryAbort)
	case "commit_offset":
		return reply{}, s.commitOffset(ctx, r)
	case "fetch_offset":
		return s.fetchOffset(ctx, r)
	case "alter_config":
		return reply{}, s.alterConfig(ctx, r)
	case "describe_configs":
		return s.describeConfigs(ctx, r)
	default:
		return reply{}, noEffect{fmt.Errorf("unknown op %q", r.Op)}
	}
}

// connect fails while no broker responds. The next send would otherwise be indeterminate.
func (s *session) connect(ctx context.Context, r request) error {
	err := s.kafka.Ping(ctx)
	if err == nil && r.TransactionalID != "" {
		_, _, err = s.kafka.ProducerID(ctx)
	}
	return err
}

func (s *session) assign(partitions []assignment) {
	assigned, added := map[int32]bool{}, map[int32]kgo.Offset{}
	for _, one := range partitions {
		assigned[one.Partition] = true
		if one.Offset != nil {
			added[one.Partition] = kgo.NewOffset().At(*one.Offset)
		}
	}
	var removed []int32
	for partition := range s.assigned {
		if _, restarts := added[partition]; restarts || !assigned[partition] {
			removed = append(removed, partition)
		}
	}
	if len(removed) > 0 {
		s.kafka.RemoveConsumePartitions(map[string][]int32{s.topic: removed})
	}
	if len(added) > 0 {
		s.kafka.AddConsumePartitions(map[string]map[int32]kgo.Offset{s.topic: added})
	}
	s.assigned = assigned
}

// send treats every error as indeterminate: franz-go reports that of the last attempt, and an
// earlier attempt may have appended the record.
func (s *session) send(ctx context.Context, r request) (reply, error) {
	sent := &kgo.Record{Topic: s.topic, Partition: r.Partition, Value: []byte(r.Value)}
	done := make(chan error, 1)
	s.kafka.Produce(ctx, sent, func(_ *kgo.Record, err error) { done <- err })
	// An idempotent producer ignores the context while a record is in doubt.
	select {
	case err := <-done:
		return reply{Offset: &sent.Offset}, err
	case <-ctx.Done():
		return reply{}, fmt.Errorf("partition %d: no acknowledgement: %w", r.Partition, ctx.Err())
	}
}

func (s *session) poll(ctx context.Context, wait time.Duration) (reply, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	fetches := s.kafka.PollRecords(ctx, pollRecordsMax)
	var polled reply
	fetches.EachRecord(func(one *kgo.Record) {
		polled.Records = append(polled.Records, record{one.Partition, one.Offset, string(one.Value)})
	})
	var failure error
	fetches.EachError(func(_ string, partition int32, err error) {
		if !errors.Is(err, context.DeadlineExceeded) {
			failure = fmt.Errorf("partition %d: %w", partition, err)
			log.Printf("session %d: poll: %v", s.id, failure)
		}
	})
	// The position has moved past the records, so they must reach the history despite an error.
	if failure != nil && len(polled.Records) == 0 {
		return reply{}, noEffect{failure}
	}
	return polled, nil
}

func (s *session) end(ctx context.Context, outcome kgo.TransactionEndTry) error {
	if s.transact == nil {
		return s.kafka.EndTransaction(ctx, outcome)
	}
	committed, err := s.transact.End(ctx, outcome)
	if err == nil && outcome == kgo.TryCommit && !committed {
		return noEffect{errors.New("aborted, because the group rebalanced or refused the offsets")}
	}
	return err
}
