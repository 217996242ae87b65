//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/test/bench"
)

// compareClusters measures the clusters that -clusters names. It builds NATS in dir.
func compareClusters(ctx context.Context, o options, dir string, out io.Writer) error {
	myelin, err := program(o.myelin)
	if err != nil {
		return fmt.Errorf("find myelin: %w", err)
	}
	p := bench.ClusterPlan{Dir: o.dir, Rounds: o.rounds, Measure: time.Duration(o.seconds * float64(time.Second))}
	for name := range strings.SplitSeq(o.clusters, ",") {
		switch n, _ := strconv.Atoi(name); {
		case name == "nats":
			path, err := build(ctx, ".", natsServer, filepath.Join(dir, name))
			if err != nil {
				return fmt.Errorf("build NATS: %w", err)
			}
			p.Clusters = append(p.Clusters, bench.NATSCluster(path))
		case n == 1 || n >= 3 && n <= 9:
			p.Clusters = append(p.Clusters, bench.MyelinCluster(myelin, n))
		default:
			return fmt.Errorf("-clusters has %q, but takes 1, 3 to 9, and nats", name)
		}
	}
	debug.SetGCPercent(400)
	return bench.CompareClusters(ctx, out, p)
}
