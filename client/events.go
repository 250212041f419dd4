// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"errors"
	"iter"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/indexlist"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ContinueEvents advances a request of [Client.Events] past its response m. It is
// for callers that continue with another Client.
func ContinueEvents(req *volleyv1.ListEventsRequest, m *volleyv1.ListEventsResponse) {
	req.After, req.JobId = m.GetPosition(), cmp.Or(m.GetJobId(), req.GetJobId())
}

// EventsGone reports whether an error of [Client.Events] says that the next
// events are no longer kept.
func EventsGone(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && status.Code(e.Err) == codes.OutOfRange
}

// SplitEvent yields an event for each task of e, with the id of that task's
// event. It makes them as they are asked for: there may be 10^8. The own event of
// a job is yielded as it is.
func SplitEvent(e *volleyv1.Event) iter.Seq[*volleyv1.Event] {
	return func(yield func(*volleyv1.Event) bool) {
		if e.Index == nil {
			yield(e)
			return
		}
		common := proto.CloneOf(e)
		common.Indexes = nil
		common.Count = 1
		for _, r := range indexlist.OfEvent(e) {
			for index := r.GetFirst(); index <= r.GetLast(); index += max(r.GetStep(), 1) {
				one := proto.CloneOf(common)
				one.Id = e.GetId() + "-" + strconv.FormatUint(index, 10)
				one.Index = new(index)
				if !yield(one) {
					return
				}
			}
		}
	}
}
