// Package incidents plays incidents from end to end with the real program: a broker that fails, a monitor that watches
// it, and receivers of the various kinds. The notifications are compared, line by line, with the expected ones in
// testdata. `make test` plays two of them, and `make test-long` all.
//
// It has tests only. Read testdata/broker_stopped.txt first, then stage_linux_test.go.
package incidents
