// Package released checks the compatibility guarantee: a program that follows the last release's manual keeps working,
// and the stored data of every release opens. The releases are the commits 1b3d19d, 2f447d3, d4ae2cf1, 807f36e5,
// a62f70ce, 47cac47c, 68741329, 4f0ab76b, 59d3b058, b18af3c9, 531cb34d and 929f621f.
//
// # Names
//
// The lists in testdata hold the names of the last release. They are compared with the program by TestGoAPI, by
// TestReleased in internal/server/api and broker, by TestReleasedSettings in cmd/myelin, and by TestReleasedCommands
// and TestReleasedMetrics in test/parts. To remove or change a line, add an upgrade step to the changelog. After a
// release, list its Go API:
//
//	MYELINTEST_LONG=1 go test ./test/released -run TestGoAPI -record-go /path/to/source
//
// # Behaviour
//
// TestScene runs a small home with discovery, a refused client, an alert, a bridge, a webhook and a restart.
// testdata/scene.json has what the last release answered to the read-only commands of `myelin ctl`, and what the
// subscribers and the webhook received. Today's program must give the same, apart from new fields, new settings and
// the order of rows with different keys. scene_differences_test.go lists each intended difference with its reason and
// its upgrade step. Empty that list after a release.
//
// The flag -scene checks another program instead of today's. After a change to the scene or its questions, record
// the last release again:
//
//	MYELINTEST_LONG=1 go test ./test/released -run 'TestScene$' -record /path/to/myelin
//
// # Data
//
// The archives in testdata/COMMIT have files that the program of that commit wrote: as a broker, as three nodes of a
// cluster with a monitor, as a leaf with its hub, and with `myelin key`. From d4ae2cf1 on, a further broker and a
// further cluster have stored users, forwards and a history. From 807f36e5 on, the homes of a broker and of a cluster
// have stored forwards, probes and receivers, an authority, presence messages and last-seen.jsonl. In a62f70ce and
// 47cac47c, a further cluster has queues that a burst took beyond their limit, and messages that a sink set aside and
// retried. From 47cac47c on, the homes have rules on values. From 68741329 on, a further cluster has large records in
// parts, and a further broker has declarations.jsonl, alarms.jsonl and rules on discovered devices. Both have users
// with EMQX's password hashes. From 4f0ab76b on, a further broker has last values in history/values.jsonl. From
// 59d3b058 on, a further broker has the alert of an absent gateway, and the watch of a detector behind it. From
// 531cb34d on, a further broker and a further cluster have withdrawn messages, queues at their quota and removed
// devices. That broker also has activity.jsonl. From 929f621f on, a further broker and a further cluster have tracked
// messages with their outcomes, and a copy of a message for each subscription identifier.
//
// Each server was ended with SIGKILL. The tests start today's program on the files, and check that each message arrives
// once and in order. sessions_test.go says what the clients left, keys_test.go what was sealed, and data_test.go,
// services_test.go, home_test.go, burst_test.go, large_test.go, discovery_test.go, values_test.go, absence_test.go,
// withdrawals_test.go and outcomes_test.go how the servers ran. All keys, passwords and secrets were made for these
// tests.
//
// The functions named write in these files made the archives, and they are never made again. For a new release, add
// it to releases in archive_test.go, build its program, and run
//
//	unshare -Urun sh -c 'hostname recorder && ip link set lo up &&
//		MYELINTEST_LONG=1 go test ./test/released -record /path/to/myelin'
//
// The namespaces keep the machine's name and addresses out of the certificates. The variable includes the long forms.
//
// The data of 1b3d19d are beside the packages that read them: test/storetest, internal/monitor and client.
package released
