//go:build linux

package bench

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"
)

// compareClusters measures the clusters that -clusters names. It builds NATS in dir.
func compareClusters(ctx context.Context, o options, env Env, dir string, out io.Writer) error {
	myelin, err := findProgram(o.myelin)
	if err != nil {
		return fmt.Errorf("find myelin: %w", err)
	}
	p := ClusterPlan{Dir: o.dir, Rounds: o.rounds, Measure: time.Duration(o.seconds * float64(time.Second))}
	p.Loads = slices.DeleteFunc(clusterLoads(), func(l Load) bool { return o.run != nil && !o.run.MatchString(l.Name) })
	r := Report{Env: env, Brokers: []Broker{Myelin(myelin)}}
	for name := range strings.SplitSeq(o.clusters, ",") {
		switch n, _ := strconv.Atoi(name); {
		case name == "nats":
			path, err := build(ctx, ".", natsServer, filepath.Join(dir, name))
			if err != nil {
				return fmt.Errorf("build NATS: %w", err)
			}
			p.Clusters = append(p.Clusters, NATSCluster(path))
			r.Brokers = append(r.Brokers, NATS(path))
		case n == 1 || (n >= 3 && n <= 9):
			p.Clusters = append(p.Clusters, MyelinCluster(myelin, n))
		default:
			return fmt.Errorf("-clusters has %q, but takes 1, 3 to 9, and nats", name)
		}
	}
	debug.SetGCPercent(400)
	text, err := CompareClusters(ctx, p)
	if err != nil {
		return err
	}
	text += r.method()
	fmt.Fprint(out, text)
	if o.write {
		return replace(benchmarks, "cluster", text)
	}
	return nil
}
