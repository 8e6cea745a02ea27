// The franz-go worker of shared_queue.py, which describes its arguments and its output.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const workTime = 100 * time.Millisecond

// results holds, for each partition, whether all acknowledgements since the last take succeeded.
type results struct {
	mutex     sync.Mutex
	confirmed map[int32]bool
}

func (r *results) add(_ *kgo.Client, acks kgo.ShareAckResults) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	for _, ack := range acks {
		if ack.Err != nil {
			log.Print(ack.Err)
		}
		earlier, isKnown := r.confirmed[ack.Partition]
		r.confirmed[ack.Partition] = ack.Err == nil && (earlier || !isKnown)
	}
}

func (r *results) take() map[int32]bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	taken := r.confirmed
	r.confirmed = map[int32]bool{}
	return taken
}

func status(record *kgo.Record) kgo.AckStatus {
	switch {
	case bytes.HasPrefix(record.Value, []byte("reject")):
		return kgo.AckReject
	case bytes.HasPrefix(record.Value, []byte("release")) && record.DeliveryCount() == 1:
		return kgo.AckRelease
	default:
		return kgo.AckAccept
	}
}

func main() {
	acks := results{confirmed: map[int32]bool{}}
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.ShareGroup(os.Args[2]),
		kgo.ConsumeTopics(os.Args[3]),
		kgo.ShareAckCallback(acks.add),
		// An acknowledgement may wait behind a fetch, which takes up to 5 s by default.
		kgo.FetchMaxWait(500*time.Millisecond),
	)
	if err != nil {
		log.Fatal(err)
	}
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		time.Sleep(workTime)
		acks.take()
		fetches.EachRecord(func(record *kgo.Record) { record.Ack(status(record)) })
		if err := client.FlushAcks(context.Background()); err != nil {
			log.Fatal(err)
		}
		confirmed := acks.take()
		fetches.EachRecord(func(record *kgo.Record) {
			fmt.Println(record.Partition, record.Offset, string(record.Value), status(record), confirmed[record.Partition])
		})
	}
}
