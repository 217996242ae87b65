// Command kafka is a broker that writes the messages under sensors/ to the Kafka topic mqtt, at least once. They are
// queued on disk while Kafka is unavailable. Its arguments are the Kafka addresses, such as localhost:9092.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/forward"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: kafka HOST:PORT...")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	b, err := broker.New(broker.Options{DataDir: "mqtt-data"})
	if err != nil {
		log.Fatal(err)
	}
	forwarded := make(chan error, 1)
	go func() {
		forwarded <- toKafka(ctx, b, os.Args[1:])
		stop()
	}()
	served := b.Serve(ctx)
	stop()
	if err := <-forwarded; !errors.Is(err, context.Canceled) && !errors.Is(err, broker.ErrClosed) {
		log.Fatal(err)
	}
	if served != nil {
		log.Fatal(served)
	}
}

// toKafka forwards messages until ctx is done. The key of a record is the MQTT topic, so each topic keeps its order.
func toKafka(ctx context.Context, b *broker.Broker, seeds []string) error {
	// With the timeout, an outage appears in the broker's log.
	kafka, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic("mqtt"),
		kgo.RecordDeliveryTimeout(30*time.Second), kgo.AllowIdempotentProduceCancellation())
	if err != nil {
		return err
	}
	defer kafka.Close()
	defer context.AfterFunc(ctx, kafka.Close)() // aborts a write that is waiting for a response
	w := writer{kafka, map[forward.Mark]bool{}}
	return forward.Run(ctx, b, "kafka", []string{"sensors/#"}, func(all []forward.Message) error { return w.write(ctx, all) })
}

type writer struct {
	kafka *kgo.Client
	taken map[forward.Mark]bool // messages that Kafka acknowledged but that are redelivered because their batch failed
}

func (w writer) write(ctx context.Context, all []forward.Message) error {
	var records []*kgo.Record
	marks := map[*kgo.Record]forward.Mark{}
	for _, m := range all {
		if w.taken[m.Mark] {
			continue
		}
		// The time is a header, because the timeout would count from an old Timestamp.
		when := kgo.RecordHeader{Key: "time", Value: m.Time.UTC().AppendFormat(nil, time.RFC3339Nano)}
		r := &kgo.Record{Key: []byte(m.Topic), Value: m.Payload, Headers: []kgo.RecordHeader{when}}
		records = append(records, r)
		marks[r] = m.Mark
	}
	results := w.kafka.ProduceSync(ctx, records...)
	err := results.FirstErr()
	if err == nil {
		for _, m := range all {
			delete(w.taken, m.Mark)
		}
		return nil
	}
	for _, result := range results {
		if mark := marks[result.Record]; result.Err == nil && mark.Millis != 0 { // messages that are not stored have no mark
			w.taken[mark] = true
		}
	}
	if errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.InvalidRecord) {
		return forward.Reject(err)
	}
	return err
}
