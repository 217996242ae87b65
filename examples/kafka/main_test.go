package main

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/myelin-mqtt/myelin/broker"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestMessagesPassOneThatIsTooLarge(t *testing.T) {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "mqtt"))
	must(t, err)
	defer kafka.Close()
	b, err := broker.New(broker.Options{NoListeners: true, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	running.Go(func() { _ = b.Serve(ctx) })
	running.Go(func() { _ = toKafka(ctx, b, kafka.ListenAddrs()) })
	for s, _ := b.Session("$forward/kafka"); !s.Connected; s, _ = b.Session("$forward/kafka") {
		must(t, ctx.Err())
		time.Sleep(time.Millisecond)
	}
	for _, m := range []broker.Message{
		{Topic: "sensors/a", Payload: []byte("1")}, {Topic: "other"}, {Topic: "sensors/large", Payload: make([]byte, 2<<20)},
		{Topic: "sensors/b", Payload: []byte("2"), QoS: 1},
	} {
		must(t, b.Publish(ctx, m))
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.ConsumeTopics("mqtt"))
	must(t, err)
	defer reader.Close()
	for _, want := range []string{"sensors/a=1", "sensors/b=2"} {
		fetched := reader.PollRecords(ctx, 1)
		must(t, fetched.Err())
		if r := fetched.Records()[0]; string(r.Key)+"="+string(r.Value) != want {
			t.Fatalf("got %s, want %s", r.Key, want)
		}
	}
}
