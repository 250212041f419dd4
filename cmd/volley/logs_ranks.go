// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/tasklog"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// printRankLogs prints the output of all ranks of a multi-node job, with --tail the
// last lines of each.
func printRankLogs(ctx context.Context, a *app, s *session, ref client.Ref, o logsOptions) error {
	out, errs := tasklog.NewRankLines(a.out, a.outStyle(), !o.noPrefix), tasklog.NewRankLines(a.err, a.errStyle(), !o.noPrefix)
	defer errs.End()
	defer out.End()
	write := func(rank uint64, stream volleyv1.LogStream, b []byte) error {
		if stream == volleyv1.LogStream_LOG_STREAM_STDERR {
			return errs.WriteRank(rank, b)
		}
		return out.WriteRank(rank, b)
	}
	writeTail := func(t logTail) error { return write(t.end.Index, t.end.Stream, t.lines) }
	req := &volleyv1.ReadLogsRequest{Attempt: o.attempt, Follow: o.follow, Streams: o.streams()}
	switch {
	case o.tail > 0 && !o.follow:
		return rankTails(ctx, s, ref, o, writeTail)
	case o.tail > 0:
		var tails []logTail
		if err := rankTails(ctx, s, ref, o, func(t logTail) error {
			tails = append(tails, t)
			return nil
		}); err != nil {
			return err
		}
		if !resumeAfterTails(req, tails) {
			break
		}
		for _, t := range tails {
			if err := writeTail(t); err != nil {
				return err
			}
		}
	}
	for m, err := range s.ReadLogs(ctx, ref, req) {
		if err != nil {
			return err
		}
		if err := write(m.Index, m.Stream, m.Data); err != nil {
			return err
		}
	}
	return nil
}

// rankTails calls write with the last lines of one rank after the other.
func rankTails(ctx context.Context, s *session, ref client.Ref, o logsOptions, write func(logTail) error) error {
	for c, err := range listTasks(ctx, s, ref.ID) {
		if err != nil {
			return err
		}
		if len(c.Attempts) == 0 {
			continue // never ran: it has no output
		}
		one := client.Ref{ID: ref.ID, Index: c.Index, Child: true, Rank: true}
		for _, stream := range o.streams() {
			tail, err := readTail(newLogReader(ctx, s, one), o, stream)
			if client.Kind(err) == client.NotFound {
				continue // it had no such attempt
			}
			if err != nil {
				return err
			}
			tail.end.Index = c.Index
			if err := write(tail); err != nil {
				return err
			}
		}
	}
	return nil
}
