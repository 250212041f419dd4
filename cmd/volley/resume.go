// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A command that reads .volley through the process that owns it may outlive that process, as with `| less`. The
// functions here then open the directory again and go on where the reading broke off.

// isGuestReader reports whether the session reads through another process, and wants no tasks run.
func (s *session) isGuestReader() bool { return s.onlyReads && !s.embedded.IsOwner() }

// resumeTasks yields what list does, across changes of the directory's owner. Unless ranked, list is in the order
// of indexes.
func resumeTasks(ctx context.Context, s *session, ranked bool, list func() iter.Seq2[*volleyv1.Child, error]) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		var last *volleyv1.Child
		readRest := func() error {
			repeats := last != nil
			for c, err := range list() {
				if err != nil {
					return err
				}
				if repeats && (ranked || c.Index <= last.Index) {
					repeats = c.Index != last.Index
					continue
				}
				if last, repeats = c, false; !yield(c, nil) {
					return nil
				}
			}
			if repeats && ranked {
				return fmt.Errorf("the ranking changed while it was read, and task %d is no longer in it: list it again", last.Index)
			}
			return nil
		}
		var err error
		if s.onlyReads {
			err = s.retryOnRejoin(ctx, sessionOptions{}, readRest)
		} else {
			err = readRest()
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// resumeLogs yields a task's output as read does, across changes of the directory's owner. A request with follow
// is not resumed: the task ends with the owner.
func resumeLogs(ctx context.Context, s *session, req *volleyv1.ReadLogsRequest, read logReader) iter.Seq2[*volleyv1.ReadLogsResponse, error] {
	if req.Follow || !s.isGuestReader() {
		return read(req)
	}
	return func(yield func(*volleyv1.ReadLogsResponse, error) bool) {
		req := proto.CloneOf(req)
		var tail []*volleyv1.ReadLogsResponse // held back: a request for a tail can only be repeated as a whole
		readRest := func() error {
			tail = nil
			for m, err := range read(req) {
				switch {
				case err != nil:
					return err
				case req.TailBytes > 0:
					tail = append(tail, proto.CloneOf(m))
					continue
				}
				if client.ContinueLogs(req, m); !yield(m, nil) {
					return nil
				}
			}
			return nil
		}
		err := s.retryOnRejoin(ctx, sessionOptions{}, func() error {
			err := readRest()
			if client.Kind(err) == client.Refused { // an owner that exits stops its worker first
				err = readRest()
			}
			return err
		})
		if err != nil {
			yield(nil, err)
			return
		}
		for _, m := range tail {
			if !yield(m, nil) {
				return
			}
		}
	}
}
