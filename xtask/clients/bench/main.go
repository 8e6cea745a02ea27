// The franz-go load generator of `cargo xtask bench compare`. It connects and prints "ready". After a
// line on stdin it runs its load, prints the number of records, and waits until stdin closes, so that
// its CPU time can still be read.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	recordBytes = 1000
	// The limit on the life of the process, whatever the brokers do.
	timeout = time.Minute
)

var (
	bootstrap  = flag.String("bootstrap", "", "the address of a broker")
	topic      = flag.String("topic", "", "an existing topic")
	partitions = flag.Int("partitions", 1, "the topic's partition count")
	records    = flag.Int("records", 0, "the records to produce, or the records that the topic holds")
	batchBytes = flag.Int("batch-bytes", 1_000_000, "the size limit of a batch")
	producers  = flag.Int("producers", 1, "the number of transactional producers")
	duration   = flag.Duration("duration", time.Second, "the time to consume or transact for")

	ctx   = context.Background()
	value = make([]byte, recordBytes)
	// Runs after stdin has closed, outside the measurement.
	cleanUp = func() {}
)

// A load runs once, and returns the number of its records.
type load func() int64

func check(action string, err error) {
	if err != nil {
		log.Fatalf("%s: %v", action, err)
	}
}

// connect keeps franz-go's defaults, which include acks=all and idempotence, except for compression.
func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options,
		kgo.SeedBrokers(*bootstrap),
		kgo.DisableClientMetrics(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
	)...)
	check("creating a client", err)
	return client
}

func record(number int) *kgo.Record {
	return &kgo.Record{Topic: *topic, Partition: int32(number % *partitions), Value: value}
}

func produce() load {
	client := connect(kgo.ProducerBatchMaxBytes(int32(*batchBytes)))
	for partition := range *partitions {
		check("producing", client.ProduceSync(ctx, record(partition)).FirstErr())
	}
	return func() int64 {
		var acknowledged atomic.Int64
		done := func(_ *kgo.Record, err error) {
			check("producing", err)
			acknowledged.Add(1)
		}
		for number := range *records {
			client.Produce(ctx, record(number), done)
		}
		check("flushing", client.Flush(ctx))
		return acknowledged.Load()
	}
}

// consume reads the whole topic with a new client, as often as the time allows.
func consume() load {
	starts := map[int32]kgo.Offset{}
	for partition := range int32(*partitions) {
		starts[partition] = kgo.NewOffset().At(0)
	}
	assignment := kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{*topic: starts})
	return func() (total int64) {
		for deadline := time.Now().Add(*duration); total == 0 || time.Now().Before(deadline); {
			client, read := connect(assignment), 0
			for read < *records {
				fetches := client.PollFetches(ctx)
				check("fetching", fetches.Err())
				read += fetches.NumRecords()
			}
			client.Close()
			total += int64(read)
		}
		return total
	}
}

func commitOne(client *kgo.Client, number int) {
	check("beginning a transaction", client.BeginTransaction())
	check("producing", client.ProduceSync(ctx, record(number)).FirstErr())
	check("committing", client.EndTransaction(ctx, kgo.TryCommit))
}

// inParallel calls work with each number below count, and waits for all calls.
func inParallel(count int, work func(number int)) {
	var calls sync.WaitGroup
	for number := range count {
		calls.Go(func() { work(number) })
	}
	calls.Wait()
}

// transact commits transactions of one record. Each producer has its own connections and partition.
func transact() load {
	clients := make([]*kgo.Client, *producers)
	inParallel(*producers, func(number int) {
		clients[number] = connect(
			kgo.TransactionalID(fmt.Sprint("producer-", number)),
			kgo.ProducerLinger(0),
			// After CONCURRENT_TRANSACTIONS a batch waits for new metadata, by default for up to 5 s.
			kgo.MetadataMinAge(20*time.Millisecond),
		)
		commitOne(clients[number], number)
	})
	return func() int64 {
		var committed atomic.Int64
		deadline := time.Now().Add(*duration)
		inParallel(*producers, func(number int) {
			for time.Now().Before(deadline) {
				commitOne(clients[number], number)
				committed.Add(1)
			}
		})
		return committed.Load()
	}
}

func main() {
	flag.Parse()
	prepare := map[string]func() load{
		"produce": produce, "consume": consume, "transact": transact,
		"share": share, "share-failover": shareFailover,
	}[flag.Arg(0)]
	if prepare == nil || *bootstrap == "" || *topic == "" || *partitions < 1 {
		log.Fatal("usage: -bootstrap HOST:PORT -topic NAME [OPTION..] produce|consume|transact|share|share-failover")
	}
	time.AfterFunc(timeout, func() {
		check("printing the goroutines", pprof.Lookup("goroutine").WriteTo(os.Stderr, 1))
		log.Fatalf("not finished after %v", timeout)
	})
	rand.Read(value)

	run := prepare()
	fmt.Println("ready")
	input := bufio.NewReader(os.Stdin)
	_, err := input.ReadString('\n')
	check("waiting for the start", err)
	fmt.Println(run())
	_, err = io.Copy(io.Discard, input)
	check("waiting for stdin to close", err)
	cleanUp()
}
