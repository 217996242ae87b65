package broker

import (
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/setting"
)

// TestOptionTags checks that the ranges in tags can be parsed, and that the defaults agree with the exported constants.
func TestOptionTags(t *testing.T) {
	constants := Options{
		ConnectTimeout:     DefaultConnectTimeout,
		MaxPacketSize:      DefaultMaxPacketSize,
		MaxPartialBytes:    DefaultMaxPartialBytes,
		MaxConnectSize:     DefaultMaxConnectSize,
		MaxConnectingBytes: DefaultMaxConnectingBytes,
		ReceiveMaximum:     DefaultReceiveMaximum,
		MaxInflight:        DefaultMaxInflight,
		MaxInflightBytes:   DefaultMaxInflightBytes,
		TopicAliasMaximum:  DefaultTopicAliasMaximum,
		TopicAliasOutbound: DefaultTopicAliasOutbound,
		MaxOutboundBytes:   DefaultMaxOutboundBytes,
		MaxReconnects:      DefaultMaxReconnects,
		SaveInterval:       DefaultSaveInterval,
		SysInterval:        DefaultSysInterval,
		ShutdownGrace:      DefaultShutdownGrace,
		Queue: QueueOptions{
			MaxMessages: DefaultQueueMessages, MaxBytes: DefaultQueueBytes, TotalMessages: DefaultTotalMessages,
		},
	}
	var got Options
	keys := setting.Keys(reflect.TypeOf(got))
	setting.SetDefaults(keys, &got)
	for _, k := range keys {
		for end := range strings.SplitSeq(k.Tag.Get("go"), "..") {
			if _, err := strconv.ParseInt(end, 10, 64); end != "" && err != nil {
				t.Errorf("%s: tag go: %v", k.Field, err)
			}
		}
		if want := k.Value(&constants); !want.IsZero() && !want.Equal(k.Value(&got)) {
			t.Errorf("%s: the default is %v, the constant %v", k.Field, k.Value(&got), want)
		}
	}
}

func TestOptionRanges(t *testing.T) {
	valid := Options{MaxPacketSize: MaxPacketSize, MaxMemory: -1, TopicAliasMaximum: 65535, SysInterval: -5, MinFreeDisk: -5}
	if err := valid.Validate(); err != nil {
		t.Error(err)
	}
	for want, o := range map[string]Options{
		"MaxPacketSize: 268435461 is above 268435460": {MaxPacketSize: MaxPacketSize + 1},
		"Loops: -1 is below 0":                        {Loops: -1},
		"Queue.MaxBytes: -2 is below -1":              {Queue: QueueOptions{MaxBytes: -2}},
		"Quotas: 0: MaxWillSize: -1 is below 0":       {Quotas: []Quota{{Bounds: Bounds{MaxWillSize: -1}}}},
	} {
		if err := o.Validate(); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestOptionName(t *testing.T) {
	for field, want := range map[string]string{"IO": "io", "DataDir": "data_dir", "RefuseEmptyClientID": "refuse_empty_client_id"} {
		if got := optionName(field); got != want {
			t.Errorf("%s: got %s, want %s", field, got, want)
		}
	}
}
