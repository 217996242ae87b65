package sink

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/reading"
)

func TestNotANumberCostsOneField(t *testing.T) {
	const payload = `{"battery":61.5,"temperature":nan}`
	expect(t, "publish: {topic: c, payload: '[payload.battery, payload.temperature]'}", "a/1", payload, "c [61.5,null]")
	numbers, _, err := fields([]byte(payload))
	if len(numbers) != 1 || numbers[0].Number != 61.5 {
		t.Error(numbers, err)
	}
}

func TestOnlyDecodingIsLimited(t *testing.T) {
	wide := "[" + strings.Repeat("1,", reading.MaxValues) + "1]"
	expect(t, influxKeys, "a/1", wide, rejected)
	expect(t, "where: 'payload[0] == 1', publish: {topic: c}", "a/1", wide, rejected)
	expect(t, "where: 'fromJSON(text)[0] == 1', publish: {topic: c}", "a/1", wide, rejected)
	expect(t, `publish: {topic: c, payload: 'len(split(text, ","))'}`, "a/1", wide, "c 100000")
	expect(t, "where: 'size > 1', publish: {topic: 'c/{x}'}", "a/1", wide, "c/1 "+wide)
}
