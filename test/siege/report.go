package main

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"
)

// report prints a row for each attack, and then what the broker said about it.
func report(out io.Writer, all []outcome) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "attack\tmemory\tanonymous\tfiles\tprocessor\tmessages\tmedian\tcalm\t99 %\tcalm\tnewcomers\tmedian\tcalm\tslowest\t")
	for _, r := range all {
		fmt.Fprintf(w, "%s\t%d MiB\t%d MiB\t%d\t%.0f %%\t%d\t%v\t%v\t%v\t%v\t%d\t%v\t%v\t%v\t\n",
			r.name, r.used.memory>>20, r.used.anonymous>>20, r.used.files,
			100*r.used.cpu.Seconds()/r.used.length.Seconds(), r.during.messages,
			round(r.during.median), round(r.calm.median), round(r.during.slow), round(r.calm.slow),
			r.during.newcomers, round(r.during.newcomer), round(r.calm.newcomer), round(r.during.slowest))
	}
	_ = w.Flush()
	fmt.Fprintln(out, "\nNew lines in the log of the broker, which counts repeated ones once an hour:")
	for _, r := range all {
		for i, why := range r.refused {
			if i == 4 {
				fmt.Fprintf(out, "  %s: and %d reasons more\n", r.name, len(r.refused)-i)
				break
			}
			fmt.Fprintf(out, "  %s: %d lines: %.150s\n", r.name, why.n, why.text)
		}
	}
	fmt.Fprintln(out)
}

func round(d time.Duration) time.Duration {
	if d > 10*time.Millisecond {
		return d.Round(time.Millisecond)
	}
	return d.Round(10 * time.Microsecond)
}
