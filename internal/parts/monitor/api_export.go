package monitor

import (
	"context"
	"io"

	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

type exportIn struct {
	period
	Failed bool   `query:"failed" doc:"Only failed runs."`
	Format string `query:"format" def:"csv" enum:"csv,jsonl" doc:"csv: a table with times in milliseconds; jsonl: one object per line with all fields and times in nanoseconds."`
}

func export(ctx context.Context, m Monitoring, in *exportIn) (api.Stream, error) {
	q, err := in.query(m)
	if err != nil {
		return api.Stream{}, err
	}
	q.Failed = in.Failed
	return api.ExportStream(in.Format, func(w io.Writer, asJSON bool) error {
		return m.Results.Export(ctx, w, series.Export{Query: q, JSON: asJSON})
	}), nil
}
