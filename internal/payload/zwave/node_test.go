package zwave

import "testing"

func TestReadNode(t *testing.T) {
	f := func(status, lastActive string, want Node, wantNode bool) {
		t.Helper()
		if got, isNode := ReadNode([]byte(status), []byte(lastActive)); got != want || isNode != wantNode {
			t.Errorf("%s and %s: got %+v and %t, want %+v and %t", status, lastActive, got, isNode, want, wantNode)
		}
	}
	f(`{"time":1799000000123,"value":true,"status":"Alive","nodeId":2}`, "", Node{}, true)
	f(`{"value":false,"status":"Dead"}`, "", Node{}, true)
	f(`{"status":"Unknown"}`, "", Node{}, true)
	f("{\n\t\"status\" : \"Asleep\"\n}", "", Node{Sleeps: true}, true)
	f(`{"status":"Awake"}`, `{"time":1799000060000,"value":1799000000999}`, Node{true, 1799000000}, true)
	f("true", "1799000000123", Node{LastActive: 1799000000}, true)
	f("", "", Node{}, false)
	f("online", "1799000000", Node{}, false)
	f(`{"status":"alive"}`, `{"value":"1799000000123"}`, Node{}, false)
	f(`{"pump":{"status":"Asleep"}}`, `{"time":1799000000123}`, Node{}, false)
	f(`{"status":"Alive"`, "17990000001230", Node{}, false)
}
