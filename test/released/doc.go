// Package released lists what the releases, commits 1b3d19d and 2f447d3, promise to users and their programs. Its tests
// compile a use of each exported name of the Go API. The lists in testdata are compared with the program by
// TestReleased in internal/cli, internal/server/config, internal/server/metrics, internal/server/api and broker.
//
// No name is ever removed from these lists. A renamed thing keeps its old name as an alias.
package released
