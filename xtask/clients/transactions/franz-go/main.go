// The transaction adapter of franz-go. ../adapter.py describes the requests.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

type request struct {
	Op              string   `json:"op"`
	Client          string   `json:"client"`
	TransactionalID string   `json:"transactional_id"`
	Group           string   `json:"group"`
	Topic           string   `json:"topic"`
	Isolation       string   `json:"isolation"`
	Records         []record `json:"records"`
}

type record struct {
	partition int32
	value     string
}

// UnmarshalJSON reads a record from the array [partition, value].
func (r *record) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &[]any{&r.partition, &r.value})
}

type client struct {
	kafka *kgo.Client
	// Set if the client both consumes and produces. Only a session can send offsets.
	session *kgo.GroupTransactSession
}

func (c *client) open(ctx context.Context, r request) (err error) {
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Args[1], ",")...)}
	if r.TransactionalID != "" {
		options = append(options,
			kgo.TransactionalID(r.TransactionalID),
			kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	if r.Group != "" {
		options = append(options,
			kgo.ConsumerGroup(r.Group),
			kgo.ConsumeTopics(r.Topic),
			kgo.DisableAutoCommit(),
			kgo.FetchMaxWait(500*time.Millisecond))
	}
	if r.Isolation == "read_committed" {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if r.TransactionalID != "" && r.Group != "" {
		if c.session, err = kgo.NewGroupTransactSession(options...); err == nil {
			c.kafka = c.session.Client()
		}
	} else {
		c.kafka, err = kgo.NewClient(options...)
	}
	if err == nil && r.TransactionalID != "" {
		_, _, err = c.kafka.ProducerID(ctx)
	}
	return err
}

func (c *client) begin() error {
	if c.session != nil {
		return c.session.Begin()
	}
	return c.kafka.BeginTransaction()
}

func (c *client) send(ctx context.Context, r request) error {
	var records []*kgo.Record
	for _, one := range r.Records {
		records = append(records,
			&kgo.Record{Topic: r.Topic, Partition: one.partition, Value: []byte(one.value)})
	}
	return c.kafka.ProduceSync(ctx, records...).FirstErr()
}

func (c *client) end(ctx context.Context, outcome kgo.TransactionEndTry) error {
	if c.session == nil {
		return c.kafka.EndTransaction(ctx, outcome)
	}
	committed, err := c.session.End(ctx, outcome)
	if err == nil && outcome == kgo.TryCommit && !committed {
		return errors.New("the session aborted the transaction")
	}
	return err
}

func (c *client) poll(ctx context.Context) ([][]any, error) {
	ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	fetches := c.kafka.PollFetches(ctx)
	if err := fetches.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}
	records := [][]any{}
	for _, one := range fetches.Records() {
		records = append(records, []any{one.Partition, one.Offset, string(one.Value)})
	}
	return records, nil
}

func (c *client) perform(ctx context.Context, r request) (any, error) {
	switch r.Op {
	case "open":
		return nil, c.open(ctx, r)
	case "begin":
		return nil, c.begin()
	case "send":
		return nil, c.send(ctx, r)
	case "send_offsets":
		// A session sends the offsets of the polled records itself, when it commits.
		return nil, nil
	case "commit":
		return nil, c.end(ctx, kgo.TryCommit)
	case "abort":
		return nil, c.end(ctx, kgo.TryAbort)
	case "poll":
		return c.poll(ctx)
	case "close":
		c.kafka.Close()
		return nil, nil
	default:
		return nil, fmt.Errorf("unknown op %q", r.Op)
	}
}

func response(result any, err error) map[string]any {
	switch {
	case err == nil:
		return map[string]any{"ok": result}
	case errors.Is(err, kerr.ProducerFenced), errors.Is(err, kerr.InvalidProducerEpoch):
		return map[string]any{"fenced": err.Error()}
	default:
		return map[string]any{"error": err.Error()}
	}
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	clients := map[string]*client{}
	for {
		var r request
		if err := input.Decode(&r); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatalf("reading a request: %v", err)
		}
		if r.Op == "open" {
			clients[r.Client] = &client{}
		}
		result, err := clients[r.Client].perform(context.Background(), r)
		if err := output.Encode(response(result, err)); err != nil {
			log.Fatalf("writing a response: %v", err)
		}
	}
}
