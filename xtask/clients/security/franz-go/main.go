// The security check of franz-go. real_clients.py describes the variables and the output.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const timeout = 2 * time.Minute

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func connect(options ...kgo.Opt) *kgo.Client {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("CA"))))
	user, secret := os.Getenv("USERNAME"), os.Getenv("SECRET")
	mechanisms := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: user, Pass: secret}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: user, Pass: secret}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: user, Pass: secret}.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: secret}.AsMechanism(),
	}
	if mechanism, ok := mechanisms[os.Getenv("MECHANISM")]; ok {
		options = append(options, kgo.SASL(mechanism))
	} else {
		pair := must(tls.LoadX509KeyPair(os.Getenv("CERTIFICATE"), os.Getenv("KEY")))
		config.Certificates = []tls.Certificate{pair}
	}
	seeds := kgo.SeedBrokers(strings.Split(os.Getenv("BOOTSTRAP"), ",")...)
	return must(kgo.NewClient(append(options, seeds, kgo.DialTLSConfig(config))...))
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	topic, values := os.Getenv("TOPIC"), strings.Fields(os.Getenv("VALUES"))

	producer := connect()
	defer producer.Close()
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(value), Value: []byte(value)})
	}
	must(0, producer.ProduceSync(ctx, records...).FirstErr())

	consumer := connect(kgo.ConsumerGroup(os.Getenv("GROUP")), kgo.ConsumeTopics(topic))
	defer consumer.Close()
	for consumed := 0; consumed < len(values); {
		fetches := consumer.PollFetches(ctx)
		for _, record := range must(fetches.Records(), fetches.Err()) {
			fmt.Println("consumed", string(record.Value))
			consumed++
		}
	}
	must(0, consumer.CommitUncommittedOffsets(ctx))

	forbidden := &kgo.Record{Topic: os.Getenv("FORBIDDEN"), Value: []byte("forbidden")}
	err := producer.ProduceSync(ctx, forbidden).FirstErr()
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		fmt.Println("refused")
	} else {
		must(0, err)
	}
}
