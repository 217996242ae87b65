// Package stories tells random stories to the broker, and accounts for every message with a model. A message that was
// accepted reaches exactly the clients that are entitled to it, or it is dropped for a reason that a counter shows and
// that the situation justifies. Each story runs on three shapes: memory, disk and a cluster of three nodes.
//
//	go test ./test/stories                                     the files in testdata, and a fixed set of random stories
//	go test ./test/stories -run Random -stories 10000 -shape disk -seed 500
//	go test ./test/stories -run Random -stories 1000 -summary  failures by kind, with the shortest story of each
//	go test ./test/stories -run Files/disk/NAME -transcript    all that happens in testdata/NAME.story
//	go test ./test/stories -run Scarce -for 1m                 stories with a small disk and 64 MiB; see scarce_test.go
//	make stories                                               new stories for hours
//
// A story that fails is shrunk and printed. Save it in testdata when you mend the fault. story_test.go explains the
// lines of a story. Start with it, and then with model_test.go, which is the specification.
//
// Stories run in a testing/synctest bubble, so time is virtual, and the broker is at rest after each line. The test
// therefore does not see races between clients, or a crash in the middle of a write. The crash tests of package broker,
// test/torture and test/cluster do.
package stories
